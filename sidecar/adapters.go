package sidecar

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/tunnel"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/cache"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink"
	"github.com/forgeyard/concurrency/sidecar/journal"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// inspector answers the authority's questions from the published View.
type inspector struct{ s *Sidecar }

var _ uplink.Inspector = inspector{}

// Inspect implements uplink.Inspector.
func (i inspector) Inspect(q uplink.Question) uplink.Report {
	r := uplink.Report{State: i.s.keeper.Status().State}
	for _, e := range i.s.gate.View().Holds {
		_, unknown := i.s.journal.Counts(e.Term.Lease)
		r.Holds = append(r.Holds, uplink.HoldReport{Term: e.Term, InFlight: e.InFlight.Load(), Unknown: unknown})
	}
	if q.Effects {
		final := !q.Left || i.s.keeper.KnowsWhatIsLeft()
		r.Effects, r.Complete = listRequestedEffects(i.s.journal, i.s.cache, q)
		r.Complete = r.Complete && final
	}
	return r
}

// listRequestedEffects lists the effects that the authority asks for. The list is complete if it was not cut
// off, and this journal knows the effects of every lease for which this node has not accounted.
func listRequestedEffects(j *journal.Journal, c *cache.Cache, q uplink.Question) (found []effect.Effect, complete bool) {
	covers, err := c.Covers()
	found = j.List(journal.Filter{Scope: q.Scope, State: q.State, Left: q.Left, Limit: q.Limit + 1})
	complete = err == nil && j.Err() == nil && len(found) <= q.Limit &&
		!slices.ContainsFunc(covers, func(c node.Cover) bool { return c.Journal != j.ID() })
	return found[:min(len(found), q.Limit)], complete
}

// journalAdapter implements localapi.Effects with the journal.
type journalAdapter struct{ *journal.Journal }

// Effects lists by scope and state, newest first.
func (e journalAdapter) Effects(scope, state string, limit int) []effect.Effect {
	return e.List(journal.Filter{Scope: scope, State: effect.State(state), Limit: limit})
}

// Reconcile implements localapi.Effects.
func (e journalAdapter) Reconcile(r lease.Resolution) {
	e.Journal.Reconcile(r.Effect, r.Outcome, r.Seen)
}

// uplinkSigner requests signed tokens over the uplink, which is created after the proxy.
type uplinkSigner struct{ up atomic.Pointer[uplink.Uplink] }

var _ proxy.TokenSigner = (*uplinkSigner)(nil)

var errStarting = fmt.Errorf("%w: the sidecar is starting", keeper.ErrUnreachable)

// Vouch implements proxy.TokenSigner.
func (n *uplinkSigner) Vouch(ctx context.Context, t ownership.Term) (string, time.Duration, error) {
	if up := n.up.Load(); up != nil {
		return up.Vouch(ctx, t)
	}
	return "", 0, errStarting
}

// wakeRelay passes the authority's hint to the local API, which is created after the uplink that
// receives it.
type wakeRelay struct{ to atomic.Pointer[func()] }

func (r *wakeRelay) setCallback(f func()) { r.to.Store(&f) }

func (r *wakeRelay) runCallback() {
	if f := r.to.Load(); f != nil {
		(*f)()
	}
}

// replicaTimeout is how long a replica may be unresponsive: two failovers fit into uncertain_after.
func replicaTimeout(s SessionConfig) time.Duration {
	return max(s.UncertainAfter/3, 200*time.Millisecond)
}

// tunnelOptions notice a dead peer early enough to try another replica while
// the session can still be saved. A ping is due just after the response to a heartbeat, which spares it.
func tunnelOptions(s SessionConfig, log *zap.Logger) tunnel.Options {
	return tunnel.Options{
		KeepAlive: max(s.Interval*11/10, 200*time.Millisecond), WriteTimeout: replicaTimeout(s), HandshakeTimeout: replicaTimeout(s), Logger: log,
	}
}

// shuffledCopy gives each process its own order of replicas. That balances the nodes, and those of
// a stopped replica spread over all others.
func shuffledCopy(addresses []string) []string {
	out := slices.Clone(addresses)
	rand.Shuffle(len(out), func(i, j int) { out[i], out[j] = out[j], out[i] })
	return out
}
