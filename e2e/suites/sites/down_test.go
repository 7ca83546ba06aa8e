package sites_test

import (
	"testing"
)

func TestCommandsFindTheOwnerWhenTheirFirstSiteIsDown(t *testing.T) {
	for name, fail := range map[string]func(*site){
		"killed":               func(s *site) { s.kill() },
		"frozen":               func(s *site) { s.freeze(); s.w.Cleanup(s.thaw) },
		"without its database": func(s *site) { s.db.Refuse(); s.w.Cleanup(s.db.Heal) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, layout{})
			m := w.newMachine()
			w.east.handsOver(acme)
			w.west.requireGrant(prod)
			fail(w.east)
			const left = "site east at "
			atWest := m.startScript("forgeyard run --wait 1m --scope " + prod + tellSocket)
			once := m.startScript("forgeyard once --wait 1m --operation acme/publish --subject shop --key 1 -- echo published")
			atEast := m.startScript("forgeyard run --wait 12s --scope " + globex + " -- true")
			m.startScript("forgeyard concurrency freeze "+staging+" --new --until 1h --reason holiday").requireExit(0, left, "west.yaml says")
			m.startScript("forgeyard concurrency reservations").requireExit(0, left, "its rows are missing", "holiday")
			atWest.requireExit(0, left, "ran at "+m.west)
			once.requireExit(0, left, "published")
			atEast.requireExit(116, "Also tried: site west at "+m.west+" ("+globex+" belongs to site east")
		})
	}
}

func TestAQueuedJobRunsAtTheSiteThatTakesOver(t *testing.T) {
	onBothStores(t, layout{}, func(w *world) {
		w.east.namesStandby(acme)
		m, holder := w.newMachine(), w.east.startHolder(prod)
		queued := m.startScript("forgeyard run --scope " + prod + " --wait 3m" + tellSocket)
		queued.waitForLine("is held by")
		w.west.takesOver(acme, w.east.kill())
		queued.requireExit(0, "which is the owner", "ran at "+m.west)
		holder.waitForExit()
	})
}
