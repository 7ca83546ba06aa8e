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
			w := build(t, layout{})
			m := w.machine()
			w.east.handsOver(acme)
			w.west.grants(prod)
			fail(w.east)
			const left = "site east at "
			atWest := m.starts("forgeyard run --wait 1m --scope " + prod + tellSocket)
			once := m.starts("forgeyard once --wait 1m --operation acme/publish --subject shop --key 1 -- echo published")
			atEast := m.starts("forgeyard run --wait 12s --scope " + globex + " -- true")
			m.starts("forgeyard concurrency freeze "+staging+" --until 1h --reason holiday").ends(0, left, "west.yaml says")
			m.starts("forgeyard concurrency reservations").ends(0, left, "its rows are missing", "holiday")
			atWest.ends(0, left, "ran at "+m.west)
			once.ends(0, left, "published")
			atEast.ends(116, "Also tried: site west at "+m.west+" ("+globex+" belongs to site east")
		})
	}
}

func TestAQueuedJobRunsAtTheSiteThatTakesOver(t *testing.T) {
	onBothStores(t, layout{}, func(w *world) {
		w.east.namesStandby(acme)
		m, holder := w.machine(), w.east.holds(prod)
		queued := m.starts("forgeyard run --scope " + prod + " --wait 3m" + tellSocket)
		queued.says("is held by")
		w.west.takesOver(acme, w.east.kill())
		queued.ends(0, "which is the owner", "ran at "+m.west)
		holder.ends()
	})
}
