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
	short := newSession(6*time.Second, 4*time.Second)
	onBothStores(t, layout{east: short, west: short}, func(w *world) {
		w.east.namesStandby(acme)
		w.east.session = newSession(26*time.Second, 24*time.Second)
		require.NoError(w, w.east.Replicas[0].Reconfigure("timing", timingConfig(w.east.session)))
		w.east.restart()
		holder := w.startHolder(w.east.addNode(), prod, plain)

		w.west.takesOver(acme, w.east.kill())
		w.requireUnlessPaused(holder.waitForStatus(isAccepted), "the holder has not outlived the take-over: %s", holder)
		early := w.startJob(w.west.nodes[0], prod, plain, time.Second)
		early.finish()
		w.requireUnlessPaused(strings.Contains(early.String(), "holders of the other site may act"), "west does not say why it waits: %s", early)
		w.west.requireGrant(prod)
		require.Equal(w, lost, holder.waitForExit(), "%s", holder)
	})
}

func TestS8_RefusedWhileTheOtherSiteAnswers(t *testing.T) {
	onBothStores(t, layout{}, func(w *world) {
		w.east.namesStandby(acme)
		holder := w.east.startHolder(prod)
		long := time.Now().Add(-time.Hour)
		w.west.requireRejection("site east is up", w.west.takeOver(acme, long)...)
		w.west.requireRejection("site east is up", w.west.takeOver(acme, long, "--destroyed")...)
		w.west.requireRejection("is not its standby", w.west.takeOver("globex/*", long)...)

		w.cutLink()
		w.east.exchangeByHand()
		_, err := w.west.tryCommand(w.west.takeOver(acme, long, "--dry-run")...)
		w.requireUnlessPaused(err != nil, "east was heard just now")
		require.ErrorContains(w, err, "site east responded")

		sleep(w.Context(), cluster.SiteDownFor)
		w.west.requireRejection("the other site must have been down for 10s", w.west.takeOver(acme, time.Now(), "--dry-run")...)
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
		w.cutLink()
		down := w.east.kill()

		w.west.restore(asStandby)
		w.west.requireRejection("is not its standby", w.west.takeOver(acme, down)...)

		w.west.rebuild(asStandby)
		require.Equal(w, "west", w.west.waitForCondition(acme, "elsewhere").Standby)
		w.west.requireRejection("west was restored", w.west.takeOver(acme, down)...)
		w.west.retryCommand(w.west.takeOver(acme, down, "--destroyed", "--dry-run")...)

		w.east.start()
		w.east.requireGrant(prod)
		w.west.sendsOn(prod)
		w.healLink()
		w.west.requireRejection("is not its standby", w.west.takeOver(acme, down, "--dry-run")...)
		w.east.requireGrant(prod)
	})
}

func TestS10_ScopesNeverHeardOfAreClosed(t *testing.T) {
	onBothStores(t, layout{}, func(w *world) {
		const (
			used  = "acme/release-channel:stable"
			never = "acme/release-channel:never-used"
			why   = "was taken over"
		)
		w.east.namesStandby(acme)
		w.east.requireGrant(used)
		w.west.takesOver(acme, w.east.kill())
		w.west.requireGrant(prod) // its policy is free
		w.west.requireDenial(used, blocked, why)
		w.west.requireDenial(never, blocked, why)

		w.west.retryCommand("concurrency", "reconcile", used, "--reason", "to look")
		w.west.retryCommand("concurrency", "resolve", used, "--reopen", "the channel is as it should be")
		first := w.west.requireGrant(used)

		w.east.start()
		w.west.restart() // the generation rises, which opens and closes nothing
		require.Greater(w, w.west.requireGrant(prod).generation(), first.generation())
		w.west.requireDenial(never, blocked, why)
		w.west.requireGrant(used)
		w.west.requireRejection("has not been opened", w.west.handoverArgs(acme)...)

		w.west.reopenDomain(acme)
		w.west.requireGrant(never)
	})
}
