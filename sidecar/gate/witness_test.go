package gate_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// stalledWitness has a reading that stalls. The event happens during the wait with the number eventWait.
type stalledWitness struct {
	gate  *gate.Gate
	hold  node.Entry
	trust node.Trust
	event func(*stalledWitness)

	waits  int
	isOver bool
	missed time.Duration
}

const (
	eventWait = 3
	lastWait  = 10 // the stall is over in any case
)

func (w *stalledWitness) Compare() (hasStalled bool) { return true }

func (w *stalledWitness) Missed() time.Duration { return w.missed }

func (w *stalledWitness) AwaitReading(boottime.Instant) (isOver bool) {
	w.waits++
	if w.waits == eventWait {
		w.event(w)
	}
	return w.isOver || w.waits == lastWait
}

// confirm takes when the heartbeat was sent, counted from the check.
func (w *stalledWitness) confirm(sent time.Duration) {
	w.trust.RenewedAt = w.trust.RenewedAt.Add(sent)
	w.gate.Trust(w.trust)
}

func (w *stalledWitness) findPause() {
	w.missed = time.Minute
	w.isOver = true
}

func (w *stalledWitness) loseHold() {
	w.hold.Term.State = ownership.Lost
	w.gate.Publish(w.hold)
}

func TestCheck_WaitsDuringAStall(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		event   func(*stalledWitness)
		waits   int
		refusal gate.Code
	}{
		"a good reading":         {event: func(w *stalledWitness) { w.isOver = true }, waits: eventWait},
		"a reading with a pause": {event: (*stalledWitness).findPause, waits: eventWait, refusal: gate.CodeUncertain},
		"a later heartbeat":      {event: func(w *stalledWitness) { w.confirm(time.Millisecond) }, waits: eventWait},
		"an earlier heartbeat":   {event: func(w *stalledWitness) { w.confirm(-time.Millisecond) }, waits: lastWait},
		"the loss of the hold":   {event: (*stalledWitness).loseHold, waits: eventWait, refusal: gate.CodeLost},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := clocktest.New(start)
			w := &stalledWitness{gate: gate.New(c), hold: owned(t, c), event: tt.event}
			w.hold.Renewed = true
			w.trust = node.Trust{UncertainAt: w.hold.Term.UncertainAt, Deadline: w.hold.Term.Deadline, RenewedAt: c.Boot()}
			w.gate.SetWitness(w)
			w.gate.Trust(w.trust)
			w.gate.Publish(w.hold)

			var refusal gate.Code
			if _, refused := w.gate.Admit(w.hold.Term.Key); refused != nil {
				refusal = refused.Code
			}
			require.Equal(t, tt.refusal, refusal)
			require.Equal(t, tt.waits, w.waits)
		})
	}
}
