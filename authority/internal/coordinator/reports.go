package coordinator

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// Reporter is a node that may have held what the store has forgotten.
type Reporter struct {
	lease.Session
	Transient  bool      // its node serves one job, and is deleted after its session
	reportedAt time.Time // when it said last which of its effects have no outcome
}

// silentFor is how long a node can have been away when the stored history ended, and still be
// waited for. Sidecars remember their leases for as long.
const silentFor = 7 * 24 * time.Hour

// reported reports whether the node has said what it left in the scope. Only what it says when
// nothing runs any more under a lease that the store has lost is final.
func (w Reporter) reported(r lease.Record, longest time.Duration) bool {
	return access.NodeOf(w.Tenants, r.Scope.Tenant()) && !w.reportedAt.IsZero() && !w.reportedAt.Before(r.ForgottenAt.Add(longest))
}

// Awaited lists the nodes that must still report what they left in the scope. A restored
// history can have ended long before the cut was noticed: its last session shows when.
func Awaited(all []Reporter, r lease.Record, longest time.Duration) []Reporter {
	var last time.Time
	for _, w := range all {
		if !w.ExpiresAt.After(r.ForgottenAt) && w.ExpiresAt.After(last) {
			last = w.ExpiresAt
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(w Reporter) bool {
		there := w.End == lease.SessionOpen || (!r.ForgottenAt.IsZero() && !w.EndedAt.Before(r.ForgottenAt))
		there = there && !w.ExpiresAt.Before(last.Add(-silentFor))
		return !r.Forgotten || !access.NodeOf(w.Tenants, r.Scope.Tenant()) || !there || w.reported(r, longest)
	})
}

// AllReported reports whether no report on the scope is missing. Without any report, nobody has
// said that nothing was left.
func AllReported(all []Reporter, r lease.Record, longest time.Duration) bool {
	some := slices.ContainsFunc(all, func(w Reporter) bool { return w.reported(r, longest) })
	return some && len(Awaited(all, r, longest)) == 0
}

// Reporters are the nodes that had a session when the history was cut, or had one since. One
// that a person has removed is not waited for.
func (c *Core) Reporters(ctx context.Context, since time.Time) ([]Reporter, error) {
	sessions, err := c.cfg.Store.SessionsSince(ctx, since)
	if err != nil {
		return nil, fmt.Errorf("list sessions: %w", err)
	}
	known, err := c.cfg.Store.Nodes(ctx)
	if err != nil {
		return nil, fmt.Errorf("list nodes: %w", err)
	}
	of := Standings(known)
	out := make([]Reporter, 0, len(sessions))
	for _, s := range sessions {
		if n := of[store.NodeKey(s.Node, s.Tenants)]; n.State != store.NodeRemoved {
			out = append(out, Reporter{Session: s, Transient: n.Transient(), reportedAt: n.ReportedAt})
		}
	}
	return out, nil
}

// Longest is how long a lease can run that the store has lost.
func (c *Core) Longest() time.Duration { return c.cfg.Engine.History().Longest }

// Silent names the nodes that must still report what they left in a scope.
func (c *Core) Silent(ctx context.Context, r lease.Record) ([]string, error) {
	if !r.Forgotten {
		return nil, nil
	}
	all, err := c.Reporters(ctx, r.ForgottenAt)
	if err != nil {
		return nil, err
	}
	var out []string
	for _, w := range Awaited(all, r, c.Longest()) {
		out = append(out, w.Node)
	}
	slices.Sort(out)
	return slices.Compact(out), nil
}

// Standings are what is known of nodes beside their sessions, by key.
func Standings(known []store.Node) map[string]store.Node {
	out := make(map[string]store.Node, len(known))
	for _, n := range known {
		out[store.NodeKey(n.Name, n.Tenants)] = n
	}
	return out
}
