package egress_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestReadmit_GivesAPausedCallerTimeToLeave(t *testing.T) {
	t.Parallel()
	for _, leaves := range []bool{true, false} {
		start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
		gateClock, requestClock := clocktest.New(start), clocktest.New(start) // two, to tell their timers apart
		g := gate.New(gateClock)
		later := gateClock.Boot().Add(time.Hour)
		hold := node.Entry{Term: ownership.Term{Key: ownership.NewKey(), State: ownership.Uncertain, UncertainAt: later, Deadline: later, GraceUntil: later}}
		g.Publish(hold)
		_, refused := g.Admit(hold.Term.Key)
		ctx, leave := context.WithCancel(t.Context())
		defer leave()
		result := make(chan *gate.Refusal, 1)
		go func() {
			waiting := egress.WaitingRequest{Call: egress.Call{Gate: g, Hold: hold.Term.Key}, Clock: requestClock}
			_, final := waiting.Readmit(ctx, refused)
			result <- final
		}()
		gateClock.WaitForTimers(1)
		requestClock.Advance(30 * time.Second)
		hold.Term.State = ownership.Owned
		g.Publish(hold)
		requestClock.WaitForTimers(1)
		require.Zero(t, g.InFlight(hold.Term.Key))
		if leaves {
			leave()
		} else {
			requestClock.Advance(time.Second)
		}
		require.Equal(t, leaves, <-result != nil)
	}
}
