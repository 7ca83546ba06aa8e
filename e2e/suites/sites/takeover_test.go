package sites_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// East raises its max_ttl after the sites have met. Its holder still writes when a pause by the
// figures of west, or by the former ones of east, would be over.
func TestS8_AHolderOfTheOldSiteWithALongerTTL(t *testing.T) {
	short := session(6*time.Second, 4*time.Second)
	onBothStores(t, layout{east: short, west: short}, func(w *world) {
		w.east.namesStandby(acme)
		w.east.session = session(26*time.Second, 24*time.Second)
		require.NoError(w, w.east.replicas[0].Reconfigure("timing", timing(w.east.session)))
		w.east.restart()
		holder := w.holds(w.east.addNode(), prod, plain)

		w.west.takesOver(acme, w.east.kill())
		w.calmly(holder.gets(accepted), "the holder has not outlived the take-over: %s", holder)
		early := w.starts(w.west.nodes[0], prod, plain, time.Second)
		early.finishes()
		w.calmly(strings.Contains(early.String(), "holders of the other site may act"), "west does not say why it waits: %s", early)
		w.west.grants(prod)
		require.Equal(w, lost, holder.ends(), "%s", holder)
	})
}

func TestS8_RefusedWhileTheOtherSiteAnswers(t *testing.T) {
	onBothStores(t, layout{}, func(w *world) {
		w.east.namesStandby(acme)
		holder := w.east.holds(prod)
		long := time.Now().Add(-time.Hour)
		w.west.refuses("site east is up", w.west.takeOver(acme, long)...)
		w.west.refuses("site east is up", w.west.takeOver(acme, long, "--destroyed")...)
		w.west.refuses("is not its standby", w.west.takeOver("globex/*", long)...)

		w.cut()
		w.east.carries()
		_, err := w.west.try(w.west.takeOver(acme, long, "--dry-run")...)
		w.calmly(err != nil, "east was heard just now")
		require.ErrorContains(w, err, "site east responded")

		pause(w.Context(), cluster.SiteDownFor)
		w.west.refuses("the other site must have been down for 10s", w.west.takeOver(acme, time.Now(), "--dry-run")...)
		w.west.sendsOn(prod)
		holder.goesOn()
	})
}

// West is restored from a time when it was the standby. East has let it go since, so it would not ask.
func TestS9_ARestoredStandby(t *testing.T) {
	onBothStores(t, layout{ownServer: true}, func(w *world) {
		w.east.namesStandby(acme)
		asStandby := w.west.backUp()
		w.east.letsGo(acme)
		w.cut()
		down := w.east.kill()

		w.west.restore(asStandby)
		w.west.refuses("is not its standby", w.west.takeOver(acme, down)...)

		w.west.rebuild(asStandby)
		require.Equal(w, "west", w.west.sees(acme, "elsewhere").Standby)
		w.west.refuses("west was restored", w.west.takeOver(acme, down)...)
		w.west.insists(w.west.takeOver(acme, down, "--destroyed", "--dry-run")...)

		w.east.start()
		w.east.grants(prod)
		w.west.sendsOn(prod)
		w.heal()
		w.west.refuses("is not its standby", w.west.takeOver(acme, down, "--dry-run")...)
		w.east.grants(prod)
	})
}

func TestS10_ScopesNeverHeardOfAreClosed(t *testing.T) {
	onBothStores(t, layout{}, func(w *world) {
		const used, never, why = "acme/release-channel:stable", "acme/release-channel:never-used", "was taken over"
		w.east.namesStandby(acme)
		w.east.grants(used)
		w.west.takesOver(acme, w.east.kill())
		w.west.grants(prod) // its policy is free
		w.west.denies(used, blocked, why)
		w.west.denies(never, blocked, why)

		w.west.insists("concurrency", "reconcile", used, "--reason", "to look")
		w.west.insists("concurrency", "resolve", used, "--reopen", "the channel is as it should be")
		first := w.west.grants(used)

		w.east.start()
		w.west.restart() // the generation rises, which opens and closes nothing
		require.Greater(w, w.west.grants(prod).generation(), first.generation())
		w.west.denies(never, blocked, why)
		w.west.grants(used)
		w.west.refuses("has not been opened", w.west.handover(acme)...)

		w.west.opens(acme)
		w.west.grants(never)
	})
}
