package localapi

import (
	"context"

	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// awaitVerdictBeforeWork delays new work while a hold that has asked for the grace is not confirmed. The work
// would cancel the grace, and the hold would be lost. It returns the hold as it is afterwards.
func (s *Server) awaitVerdictBeforeWork(ctx context.Context, held node.Held) (node.Held, error) {
	isWaiting := held.Term.State == ownership.Uncertain && held.Term.GraceUntil != 0
	if !isWaiting || held.Binding.Work != "" {
		return held, nil
	}
	_ = s.cfg.AwaitVerdict(ctx, held.Term.Key) // the keeper rejects work for a lost hold
	if err := ctx.Err(); err != nil {
		return held, err
	}
	return s.cfg.Keeper.Held(ctx, held.Term.Key)
}

// withoutGatedGrace returns the notice for a watcher that has not asked for the grace. Nothing pauses that
// watcher, so it must stop at the hard deadline.
func withoutGatedGrace(n node.Notice) node.Notice {
	strip := func(t ownership.Term) ownership.Term {
		if t.PausedCommand == "" {
			t.GraceUntil = 0
		}
		return t
	}
	more := n.More
	n.Term, n.More = strip(n.Term), nil
	for _, t := range more {
		n.More = append(n.More, strip(t))
	}
	return n
}
