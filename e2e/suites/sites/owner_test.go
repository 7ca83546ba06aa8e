package sites_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestS1_TheMostExactDomainDecides(t *testing.T) {
	onBothStores(t, layout{}, func(w *world) {
		w.east.requireGrant(prod)
		w.west.sendsOn(prod)
		w.east.handsOver(acme)
		w.west.handsOver(europe)
		w.east.handsOver(paris)

		for scope, owner := range map[string]*site{
			globex: w.east, prod: w.west, "acme/environment:eu": w.west, "acme/environment:eu-rome": w.east, paris: w.west, paris + "-2": w.east,
		} {
			owner.requireGrant(scope)
			owner.other.sendsOn(scope)
		}
		w.east.requireRejection("belongs to site west", "domains", "standby", "acme/environment:us-*", "--site", "west", "--reason", "it is not its own")
	})
}

// The word of the person is false: east is only cut off, and works on. Its clock is hours ahead.
func TestS2_GuardsRefuseTheOldSiteWhateverItsClock(t *testing.T) {
	t.Parallel()
	w := newWorld(t, layout{ownServer: true, ahead: 10 * time.Hour})
	before := w.east.namesStandby(acme)
	w.cutLink()
	w.west.takesOver(acme, time.Now())
	heir := w.startHolder(w.west.nodes[0], prod, guarded)

	require.NoError(t, w.east.setClock(20*time.Hour))
	stale := w.startJob(w.east.nodes[0], prod, guarded, 30*time.Second)
	w.requireUnlessPaused(stale.waitForGrant(), "east does not work on: %s", stale)
	if stale.grant.Epoch >= heir.grant.Epoch {
		w.exitOnViolation(fmt.Errorf("epoch %d of the old site is not below %d of the new one", stale.grant.Epoch, heir.grant.Epoch))
	}
	w.requireUnlessPaused(stale.waitForStatus(func(status int) bool { return status == http.StatusConflict }), "the guard has not refused the old site: %s", stale)
	heir.goesOn()

	w.east.restart()
	require.Equal(t, before.Generation, w.east.waitForCondition(acme, "unconfirmed").Generation)
	require.Greater(t, w.east.waitForCondition("*", "ok").Generation, heir.generation(), "a domain without a standby rises by the clock")
	w.healLink()
	w.east.sendsOn(prod)
	heir.goesOn()
}

func TestS2_AHandoverPausesNobodyElse(t *testing.T) {
	long := newSession(time.Minute, 30*time.Second) // a raise of the authority's generation pauses for longer than that
	onBothStores(t, layout{east: long, west: long}, func(w *world) {
		const moving = "acme/environment:us-1"
		w.east.namesStandby(acme)
		w.east.handsOver(europe)
		holders := []*job{w.east.startHolder(prod), w.east.startHolder(globex), w.west.startHolder(paris)}
		last := w.east.requireGrant(moving)
		before := w.waitForAgreement(acme, europe)

		w.east.handsOver("acme/environment:us-*")

		for scope, s := range map[string]*site{staging: w.east, globex + "-2": w.east, paris + "-2": w.west, moving: w.west} {
			j := w.startJob(s.nodes[0], scope, plain, 15*time.Second)
			w.requireUnlessPaused(j.waitForGrant(), "the handover has paused %s", j)
			j.finish()
			if scope == moving {
				require.Greater(w, j.generation(), last.generation())
			}
		}
		for _, j := range holders {
			j.goesOn()
		}
		after := w.waitForAgreement(acme, europe)
		for _, p := range []string{"*", acme, europe} {
			w.requireUnlessPaused(after[p] == before[p], "%+v was %+v", after[p], before[p])
		}
	})
}
