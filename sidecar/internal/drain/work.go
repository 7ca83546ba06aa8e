package drain

import (
	"context"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// loanQuietTime is how long a connection to a borrowed device has to be quiet before a stop may cut it.
const loanQuietTime = 10 * time.Second

// work is what a stop has to wait for at one moment.
type work struct {
	pending int64
	busy    map[ownership.Key]*busyHold
	// endless counts the connections that pending and busy leave out.
	endless int
}

type busyHold struct {
	scope    scope.Scope
	inFlight int64
}

func (w work) isEmpty() bool { return w.pending == 0 && len(w.busy) == 0 }

// findWork leaves out a connection only if it is the same before and after the count. Any other one may not have
// been counted, and would hide a call.
func (s Stop) findWork(ctx context.Context) work {
	before := s.Pending.ListConnections()
	w := s.countWork()
	for c, state := range s.Pending.ListConnections() {
		wasCounted := slices.Equal(before[c].Holds, state.Holds)
		if wasCounted && s.isEndless(ctx, state) {
			w.leaveOutConnection(state)
		}
	}
	maps.DeleteFunc(w.busy, func(_ ownership.Key, h *busyHold) bool { return h.inFlight == 0 })
	return w
}

// countWork reads the pending work first, because that has its permit before it ends.
func (s Stop) countWork() work {
	w := work{busy: map[ownership.Key]*busyHold{}}
	w.pending, _ = s.Pending.Watch()
	for key, h := range s.Gate.View().Holds {
		if calls := h.InFlight.Load(); calls > 0 {
			w.busy[key] = &busyHold{scope: h.Term.Scope, inFlight: calls}
		}
	}
	return w
}

func (w *work) leaveOutConnection(c egress.ConnectionState) {
	w.endless++
	w.pending--
	for _, key := range c.Holds {
		if h := w.busy[key]; h != nil && c.IsFenced {
			h.inFlight--
		}
	}
}

// isEndless reports whether a stop would wait for c in vain. Silence alone does not show that, because the ssh
// session of a deployment can be silent too.
func (s Stop) isEndless(ctx context.Context, c egress.ConnectionState) bool {
	return s.isOfFreeController(ctx, c) || s.isOfQuietLoan(ctx, c)
}

// isOfFreeController reports whether c belongs to a controller, which reconnects, and whether a cut blocks no scope.
// An operator can have changed a policy since the grant, so c counts as work until the authority has responded.
func (s Stop) isOfFreeController(ctx context.Context, c egress.ConnectionState) bool {
	for _, key := range c.Holds {
		h, err := s.FindHold(ctx, key)
		if err != nil || h.FreshPolicy != lease.FreeAfter {
			return false
		}
	}
	caller, err := s.FindHold(ctx, c.Caller)
	return err == nil && caller.IsController
}

func (s Stop) isOfQuietLoan(ctx context.Context, c egress.ConnectionState) bool {
	if c.QuietFor < loanQuietTime {
		return false
	}
	for _, key := range c.Holds {
		if !s.isLoan(ctx, key) {
			return false
		}
	}
	return true
}

// isLoan is false for a run of the borrower, which has the same job id but ends by itself.
func (s Stop) isLoan(ctx context.Context, key ownership.Key) bool {
	if s.Gate.Term(key).Scope.Kind() != scope.Device {
		return false
	}
	h, err := s.FindHold(ctx, key)
	return err == nil && h.Binding.Detach > 0 && h.Job.IsLoan()
}

// watchEnds returns a channel for each count of w, which is closed when that falls to 0.
func (s Stop) watchEnds(w work) []<-chan struct{} {
	var ends []<-chan struct{}
	if count, idle := s.Pending.Watch(); count > 0 && w.pending > 0 {
		ends = append(ends, idle)
	}
	for key := range w.busy {
		ends = append(ends, s.Gate.Idle(key))
	}
	return ends
}

func (w work) toLogFields() []zap.Field {
	var scopes []string
	var inFlight int64
	for _, h := range w.busy {
		scopes = append(scopes, h.scope.String())
		inFlight += h.inFlight
	}
	slices.Sort(scopes)
	return []zap.Field{
		zap.Strings("scopes", slices.Compact(scopes)),
		zap.Int64("in_flight", inFlight),
		zap.Int64("open_or_waiting", w.pending),
	}
}
