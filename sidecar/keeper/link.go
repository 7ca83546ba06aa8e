package keeper

import (
	"context"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/tracing"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink/renewals"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// maxChanges bounds the effects that one heartbeat carries.
const maxChanges = 200

func (k *Keeper) applyLinkWork(w *node.Work) {
	if w.SessionEnded {
		k.endSession()
		k.session, k.endSession = context.WithCancel(context.Background())
	}
	if w.Reregister {
		k.link.Reregister()
	}
	k.joined.deliver(w.Joined)
	k.closed.deliver(w.Closed)
	for _, m := range w.Send {
		parent := k.traceParent(m)
		if p, ok := k.link.(Pipeline); ok && m.Command != nil {
			p.Send(tracing.Continue(k.session, parent), *m.Command, func(a lease.Answer, err error) { k.postEvent(node.Reply{To: m, Answer: a, Err: err}) })
			continue
		}
		k.runInBackground(m.Until, func(ctx context.Context) node.Event { return k.sendMessage(tracing.Continue(ctx, parent), m) })
	}
}

func (k *Keeper) sendMessage(ctx context.Context, m node.Message) node.Reply {
	r := node.Reply{To: m}
	switch {
	case m.Beat != nil:
		r.Answer, r.Err = k.sendTracedHeartbeat(ctx, *m.Beat)
	case m.Fetch != nil:
		r.Set, r.Err = k.link.FetchSet(ctx, m.Session, m.Nonce, m.Fetch.Leases, m.Fetch.Requests)
	case m.Command != nil:
		r.Answer, r.Err = k.link.Do(ctx, *m.Command)
	case m.Learn != nil:
		found, err := k.link.Evidence(ctx, m.Learn.Scope.String())
		r.Evidence, r.Err = found.Effects, err
	default:
		r.Standing, r.Err = k.link.Waiting(ctx, m.Look)
	}
	return r
}

// sendHeartbeat includes the changes of effects and of health until the authority has accepted
// them.
func (k *Keeper) sendHeartbeat(ctx context.Context, b lease.Beat) (lease.Answer, error) {
	changes := k.cfg.Effects.Changes(maxChanges)
	sent := k.cfg.Clock.Boot()
	health := k.cfg.Health.Pending(sent)
	a, err := k.link.Heartbeat(ctx, node.Beat{Beat: b, Effects: changes, Health: health.Report})
	if err == nil && a.Code == lease.Renewed {
		k.cfg.Health.Renewed(renewals.Renewal{
			Carried: health, SentAt: sent, Answered: k.cfg.Clock.Boot(), Wall: k.cfg.Clock.Now(), StoreTime: a.StoreTime, Generation: a.Version.Generation,
		})
	}
	if err == nil && a.Taken {
		k.cfg.Effects.Acknowledge(changes)
	}
	return a.Answer, err
}
