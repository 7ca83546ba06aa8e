package sites_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestS3_AnOldSiteThatWakesUpAsksFirst(t *testing.T) {
	onBothStores(t, layout{}, func(w *world) {
		w.east.namesStandby(acme)
		w.east.startHolder(prod)
		w.west.takesOver(acme, w.east.kill())
		w.cutLink()
		w.east.start()

		w.east.awaitsAnswer(prod)
		w.east.awaitsAnswer(staging)
		w.east.requireGrant(globex)
		heir := w.west.startHolder(prod)

		w.healLink()
		w.east.sendsOn(prod)
		heir.goesOn()
	})
}

// The holder stops to write long before its lease ends, so each renewal would show at the provider.
func TestS3_NothingIsRenewedBeforeTheAnswer(t *testing.T) {
	onBothStores(t, layout{east: newSession(25*time.Second, 4*time.Second)}, func(w *world) {
		w.east.namesStandby(acme)
		holder := w.east.startHolder(prod)
		away := func() {
			w.east.kill()
			sleep(w.Context(), w.east.session.UncertainAfter) // also if an answer was on its way
			w.requireUnlessPaused(holder.waitForStatus(func(status int) bool { return !isAccepted(status) }), "the holder is not uncertain: %s", holder)
		}
		away()
		w.east.start()
		holder.goesOn()

		w.cutLink()
		away()
		silent := w.now()
		w.east.start()
		code := holder.waitForExit()
		for _, write := range w.history.Writes() {
			if write.LastByte > silent {
				w.exitOnViolation(fmt.Errorf("the holder wrote %s after its site came back without an answer", write.LastByte-silent))
			}
		}
		require.Equal(w, lost, code, "%s", holder)
		w.east.requireGrant(globex)
	})
}

// Nothing else shows such a start on Postgres: the row of the dead replica is still fresh.
func TestS4_KilledAndBackWithinASecond(t *testing.T) {
	onBothStores(t, layout{}, func(w *world) {
		w.east.namesStandby(acme)
		before := w.east.requireGrant(prod)
		w.cutLink()
		w.east.restart()
		w.east.awaitsAnswer(prod)

		w.healLink()
		require.Greater(w, w.east.requireGrant(prod).generation(), before.generation())
	})
}

func TestS4_TheDatabaseWasAwayAndTheReplicasRanOn(t *testing.T) {
	t.Parallel()
	w := newWorld(t, layout{replicas: 2})
	w.east.addNode()
	w.east.namesStandby(acme)
	w.east.startHolder(prod)

	w.east.db.Refuse()
	w.west.takesOver(acme, time.Now()) // the link works, and east listens
	w.cutLink()
	w.east.db.Heal()

	w.east.awaitsAnswer(staging)
	heir := w.west.startHolder(prod)
	w.healLink()
	w.east.sendsOn(prod)
	heir.goesOn()
}

func TestS4_TwoFrozenReplicasDoNotVouchForEachOther(t *testing.T) {
	t.Parallel()
	w := newWorld(t, layout{replicas: 2})
	second := w.east.addNode()
	before := w.east.namesStandby(acme)
	w.cutLink()

	w.restartAuthority(w.east.Replicas[1]) // after kill -9
	confirmed := w.startJob(second, prod, plain, 30*time.Second)
	w.requireUnlessPaused(confirmed.waitForGrant() && confirmed.generation() == before.Generation, "a replica that runs has not vouched for one that starts: %s", confirmed)

	w.west.takesOver(acme, w.east.freeze())
	w.east.thaw()
	w.east.awaitsAnswer(staging)
	heir := w.west.startHolder(prod)
	w.healLink()
	w.east.sendsOn(prod)
	heir.goesOn()
}

// West dies as soon as its answer has left. The generation in it must be one that it still knows.
func TestS5_WrittenBeforeAnswered(t *testing.T) {
	onBothStores(t, layout{}, func(w *world) {
		before := w.east.namesStandby(acme)
		w.cutLink()
		w.east.restart()
		answer := w.west.answerQuestion(w.east.writeQuestion())
		w.west.kill()

		w.requireUnlessPaused(len(w.east.learnAnswer(answer).Counted) > 0, "the answer has not counted")
		old := w.startJob(w.east.nodes[0], prod, plain, 30*time.Second)
		w.requireUnlessPaused(old.waitForGrant(), "east does not grant after the answer: %s", old)
		require.Greater(w, old.generation(), before.Generation)

		down := w.east.kill()
		w.west.start()
		if stored := w.west.waitForCondition(acme, "elsewhere").Generation; stored < old.generation() {
			w.exitOnViolation(fmt.Errorf("west has answered with generation %d, and has stored %d", old.generation(), stored))
		}
		w.west.takesOver(acme, down)
		require.Greater(w, w.west.requireGrant(prod).generation(), old.generation())
	})
}

func TestS6_AnAnswerFromBeforeTheRestart(t *testing.T) {
	onBothStores(t, layout{}, func(w *world) {
		w.east.namesStandby(acme)
		w.cutLink()
		w.east.restart()
		yours := w.west.answerQuestion(w.east.writeQuestion())
		w.west.takesOver(acme, w.east.kill())
		w.east.start()

		late := w.east.learnAnswer(yours)
		w.east.awaitsAnswer(prod)
		require.Contains(w, late.Ignored, acme)

		w.west.startHolder(prod)
		w.east.carriesUntil(acme, "elsewhere")
		w.east.learnAnswer(yours)
		w.east.sendsOn(prod)
	})
}
