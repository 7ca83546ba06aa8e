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
		w.east.holds(prod)
		w.west.takesOver(acme, w.east.kill())
		w.cut()
		w.east.start()

		w.east.awaitsAnswer(prod)
		w.east.awaitsAnswer(staging)
		w.east.grants(globex)
		heir := w.west.holds(prod)

		w.heal()
		w.east.sendsOn(prod)
		heir.goesOn()
	})
}

// The holder stops to write long before its lease ends, so each renewal would show at the provider.
func TestS3_NothingIsRenewedBeforeTheAnswer(t *testing.T) {
	onBothStores(t, layout{east: session(25*time.Second, 4*time.Second)}, func(w *world) {
		w.east.namesStandby(acme)
		holder := w.east.holds(prod)
		away := func() {
			w.east.kill()
			pause(w.Context(), w.east.session.UncertainAfter) // also if an answer was on its way
			w.calmly(holder.gets(func(status int) bool { return !accepted(status) }), "the holder is not uncertain: %s", holder)
		}
		away()
		w.east.start()
		holder.goesOn()

		w.cut()
		away()
		silent := w.now()
		w.east.start()
		code := holder.ends()
		for _, write := range w.history.Writes() {
			if write.LastByte > silent {
				w.keeps(fmt.Errorf("the holder wrote %s after its site came back without an answer", write.LastByte-silent))
			}
		}
		require.Equal(w, lost, code, "%s", holder)
		w.east.grants(globex)
	})
}

// Nothing else shows such a start on Postgres: the row of the dead replica is still fresh.
func TestS4_KilledAndBackWithinASecond(t *testing.T) {
	onBothStores(t, layout{}, func(w *world) {
		w.east.namesStandby(acme)
		before := w.east.grants(prod)
		w.cut()
		w.east.restart()
		w.east.awaitsAnswer(prod)

		w.heal()
		require.Greater(w, w.east.grants(prod).generation(), before.generation())
	})
}

func TestS4_TheDatabaseWasAwayAndTheReplicasRanOn(t *testing.T) {
	t.Parallel()
	w := build(t, layout{replicas: 2})
	w.east.addNode()
	w.east.namesStandby(acme)
	w.east.holds(prod)

	w.east.db.Refuse()
	w.west.takesOver(acme, time.Now()) // the link works, and east listens
	w.cut()
	w.east.db.Heal()

	w.east.awaitsAnswer(staging)
	heir := w.west.holds(prod)
	w.heal()
	w.east.sendsOn(prod)
	heir.goesOn()
}

func TestS4_TwoFrozenReplicasDoNotVouchForEachOther(t *testing.T) {
	t.Parallel()
	w := build(t, layout{replicas: 2})
	second := w.east.addNode()
	before := w.east.namesStandby(acme)
	w.cut()

	w.resurrect(w.east.replicas[1]) // after kill -9
	confirmed := w.starts(second, prod, plain, 30*time.Second)
	w.calmly(confirmed.holds() && confirmed.generation() == before.Generation, "a replica that runs has not vouched for one that starts: %s", confirmed)

	w.west.takesOver(acme, w.east.freeze())
	w.east.thaw()
	w.east.awaitsAnswer(staging)
	heir := w.west.holds(prod)
	w.heal()
	w.east.sendsOn(prod)
	heir.goesOn()
}

// West dies as soon as its answer has left. The generation in it must be one that it still knows.
func TestS5_WrittenBeforeAnswered(t *testing.T) {
	onBothStores(t, layout{}, func(w *world) {
		before := w.east.namesStandby(acme)
		w.cut()
		w.east.restart()
		answer := w.west.answers(w.east.writeQuestion())
		w.west.kill()

		w.calmly(len(w.east.learns(answer).Counted) > 0, "the answer has not counted")
		old := w.starts(w.east.nodes[0], prod, plain, 30*time.Second)
		w.calmly(old.holds(), "east does not grant after the answer: %s", old)
		require.Greater(w, old.generation(), before.Generation)

		down := w.east.kill()
		w.west.start()
		if stored := w.west.sees(acme, "elsewhere").Generation; stored < old.generation() {
			w.keeps(fmt.Errorf("west has answered with generation %d, and has stored %d", old.generation(), stored))
		}
		w.west.takesOver(acme, down)
		require.Greater(w, w.west.grants(prod).generation(), old.generation())
	})
}

func TestS6_AnAnswerFromBeforeTheRestart(t *testing.T) {
	onBothStores(t, layout{}, func(w *world) {
		w.east.namesStandby(acme)
		w.cut()
		w.east.restart()
		yours := w.west.answers(w.east.writeQuestion())
		w.west.takesOver(acme, w.east.kill())
		w.east.start()

		late := w.east.learns(yours)
		w.east.awaitsAnswer(prod)
		require.Contains(w, late.Ignored, acme)

		w.west.holds(prod)
		w.east.carriesUntil(acme, "elsewhere")
		w.east.learns(yours)
		w.east.sendsOn(prod)
	})
}
