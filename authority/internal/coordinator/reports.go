package coordinator

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Reporter is a node that may have held leases that the store has lost.
type Reporter struct {
	lease.Session
	Transient  bool      // its node serves one job, and is deleted after its session
	Revoked    bool      // its node cannot connect, and so cannot report
	reportedAt time.Time // when it last reported which of its effects have no outcome
	closedAt   time.Time // when its node closed this session or a later one with nothing left; zero: it has not
	deadBefore time.Time // the short data loss whose stored history ended after the expiry of this session; zero: none
	finalFor   time.Time // the data loss for which its report is final, although the clock shows an earlier time; zero: none
}

// MaxAwaitedSilence is how long a node can have been away when the stored history ended, and still be
// waited for. Sidecars remember their leases for as long.
const MaxAwaitedSilence = 7 * 24 * time.Hour

// hasReported reports whether the node has reported what it left in the scope. A report is final
// only if it was made when nothing could run any more under a lease that the store has lost.
func (w Reporter) hasReported(r lease.Record, longest time.Duration) bool {
	isAfterPause := !w.reportedAt.IsZero() && !w.reportedAt.Before(r.ForgottenAt.Add(longest))
	isAfterClockStep := !w.finalFor.IsZero() && w.finalFor.Equal(r.ForgottenAt)
	return access.NodeOf(w.Tenants, r.Scope.Tenant()) && (isAfterPause || isAfterClockStep)
}

// hasClosedWithNothingLeft reports whether the node has stopped since the data loss, and has left nothing.
// That is final at any time, because its gates are closed.
func (w Reporter) hasClosedWithNothingLeft(r lease.Record) bool {
	return !w.closedAt.IsZero() && !w.closedAt.Before(r.ForgottenAt)
}

// wasDeadBefore reports whether the node was dead before the failover that has closed the scope, and has
// not come back (DESIGN 5.9).
func (w Reporter) wasDeadBefore(r lease.Record) bool {
	return !w.deadBefore.IsZero() && w.deadBefore.Sub(r.ForgottenAt).Abs() < time.Microsecond // stores round times
}

// AwaitedReporters lists the nodes that must still report what they left in the scope. A restored
// history can have ended long before the data loss was noticed: its last session shows when.
func AwaitedReporters(all []Reporter, r lease.Record, longest time.Duration) []Reporter {
	var last time.Time
	for _, w := range all {
		if !w.ExpiresAt.After(r.ForgottenAt) && w.ExpiresAt.After(last) {
			last = w.ExpiresAt
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(w Reporter) bool {
		there := w.End == lease.SessionOpen || (!r.ForgottenAt.IsZero() && !w.EndedAt.Before(r.ForgottenAt))
		there = there && !w.ExpiresAt.Before(last.Add(-MaxAwaitedSilence)) && !w.wasDeadBefore(r)
		return !r.Forgotten || !access.NodeOf(w.Tenants, r.Scope.Tenant()) || !there || w.hasReported(r, longest) || w.hasClosedWithNothingLeft(r)
	})
}

// AllReported reports whether no report on the scope is missing. Without any report, nobody has
// said that nothing was left.
func AllReported(all []Reporter, r lease.Record, longest time.Duration) bool {
	some := slices.ContainsFunc(all, func(w Reporter) bool { return w.hasReported(r, longest) })
	return some && len(AwaitedReporters(all, r, longest)) == 0
}

// Reporters lists the nodes that had a session at the time of a data loss, or had one since. One
// that an operator has removed is not waited for.
func (c *Core) Reporters(ctx context.Context, since time.Time) ([]Reporter, error) {
	sessions, err := c.cfg.Store.SessionsSince(ctx, since)
	if err != nil {
		return nil, fmt.Errorf("list sessions: %w", err)
	}
	known, err := c.cfg.Store.Nodes(ctx)
	if err != nil {
		return nil, fmt.Errorf("list nodes: %w", err)
	}
	of, loss := NodesByKey(known), c.cfg.Engine.History().ShortLoss
	last := c.cfg.Engine.DataLoss()
	out := make([]Reporter, 0, len(sessions))
	for _, s := range sessions {
		n := of[store.NodeKey(s.Node, s.Tenants)]
		w := Reporter{Session: s, Transient: n.Transient(), Revoked: n.State == store.NodeRevoked, reportedAt: n.ReportedAt}
		if s.End == lease.SessionOpen && s.ExpiresAt.Before(loss.StoredUntil) && n.SeenAt.Before(loss.StoredUntil) {
			w.deadBefore = loss.At
		}
		if isReportAfterClockStep(last, n.ReportedAt) {
			w.finalFor = last.At
		}
		if n.State != store.NodeRemoved {
			out = append(out, w)
		}
	}
	markClosedWithReport(out)
	return out, nil
}

// isReportAfterClockStep reports whether a report was requested after the pause of a data loss, by a clock that
// was set back to before it. Every data loss deletes the earlier reports.
func isReportAfterClockStep(d *lease.DataLoss, reportedAt time.Time) bool {
	if d == nil || d.ReportsFrom.IsZero() {
		return false
	}
	return !reportedAt.Before(d.ReportsFrom) && reportedAt.Before(d.At)
}

// markClosedWithReport sets closedAt. A report that is no older than the close of a session covers the
// sessions of its node that had ended by then.
func markClosedWithReport(all []Reporter) {
	closedAt := map[string]time.Time{}
	for _, w := range all {
		key := store.NodeKey(w.Node, w.Tenants)
		if w.End == lease.SessionClosed && !w.reportedAt.Before(w.EndedAt) && w.EndedAt.After(closedAt[key]) {
			closedAt[key] = w.EndedAt
		}
	}
	for i, w := range all {
		if at := closedAt[store.NodeKey(w.Node, w.Tenants)]; w.End != lease.SessionOpen && !w.EndedAt.After(at) {
			all[i].closedAt = at
		}
	}
}

// RecordLastReport records that a session was closed with nothing left in generation in. It writes only while
// a data loss keeps scopes closed, because a node with a report is kept for longer.
func (c *Core) RecordLastReport(ctx context.Context, session string, in epoch.Generation) error {
	set, err := c.cfg.Store.Set(ctx, session, nil)
	if err != nil {
		return fmt.Errorf("read session: %w", err)
	}
	s := set.Session
	if s.End != lease.SessionClosed || set.Version.Generation != in { // the node has not heard of the last data loss
		return nil
	}
	var tenants []string
	for _, tenant := range s.Tenants {
		tenants = append(tenants, tenant+"/*")
	}
	closed, err := c.cfg.Store.ClosedAfter(ctx, store.Selection{}.And(tenants...), scope.ID{}, MaxRows)
	if err != nil {
		return fmt.Errorf("list closed scopes: %w", err)
	}
	hasClosedScopes := slices.ContainsFunc(closed, func(r lease.Record) bool { return r.Forgotten })
	if !hasClosedScopes && !slices.ContainsFunc(s.Tenants, c.cfg.Engine.DataLoss().Awaits) {
		return nil
	}
	return c.cfg.Store.NodeReported(ctx, s.Node, s.Tenants, s.EndedAt)
}

// LongestLostLease is how long a lease can run that the store has lost.
func (c *Core) LongestLostLease() time.Duration { return c.cfg.Engine.History().Longest }

// SilentNodes names the nodes that must still report what they left in a scope.
func (c *Core) SilentNodes(ctx context.Context, r lease.Record) ([]string, error) {
	if !r.Forgotten {
		return nil, nil
	}
	all, err := c.Reporters(ctx, r.ForgottenAt)
	if err != nil {
		return nil, err
	}
	var out []string
	for _, w := range AwaitedReporters(all, r, c.LongestLostLease()) {
		out = append(out, w.Node)
	}
	slices.Sort(out)
	return slices.Compact(out), nil
}

// NodesByKey indexes node records by store.NodeKey.
func NodesByKey(known []store.Node) map[string]store.Node {
	out := make(map[string]store.Node, len(known))
	for _, n := range known {
		out[store.NodeKey(n.Name, n.Tenants)] = n
	}
	return out
}
