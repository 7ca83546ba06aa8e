package coordinator

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Finding is what a reconciler saw.
type Finding struct {
	Resolutions []lease.Resolution
	Reopen      bool
	Seen        string   // of the whole, with Reopen
	Without     []string // silent nodes that an operator does not wait for, with Reopen
	Reason      string   // for Without

	// User is the caller on the machine of a node, or empty. It is no part of a command's digest.
	User string `json:"-"`
}

// AddSilentNodes adds to a reopening the nodes that have not reported since a data loss.
func (c *Core) AddSilentNodes(ctx context.Context, s scope.Scope, r *lease.ResolveRequest) error {
	if !r.Reopen {
		return nil
	}
	view, err := c.cfg.Store.Scope(ctx, s)
	if err != nil {
		return err
	}
	r.ForgottenAt = view.Record.ForgottenAt
	r.Silent, err = c.SilentNodes(ctx, view.Record)
	return err
}

// MaxNamedHolders is how many holders of one scope an explanation or the evidence names.
const MaxNamedHolders = 100

// Left is what a scope's former holders left behind.
type Left struct {
	Record    lease.Record
	Holder    *lease.Lease // its present holder, for example the reconciler
	Unsettled []lease.Lease
	Effects   []lease.Evidence // open and unknown ones of Unsettled first
	Silent    []string         // nodes that have not reported what they left since a data loss
	MayCheck  bool             // the check of a job may reopen the scope

	ReopenDenied bool // the caller may not reopen the scope

	// These fields are set only for a closed scope.
	Finished  []lease.Evidence // the effects that have succeeded or failed, also those of earlier jobs
	Checklist *lease.Checklist
	ReopensIn time.Duration // see TimeUntilReopen

	// PolicyValues has the keys that the configuration sets for the scope.
	PolicyValues []policy.Value

	// Holders has the first MaxNamedHolders of the present leases. HolderCount counts all.
	Holders     []lease.Lease
	HolderCount int

	// View is the scope as it was read. It is never redacted, so no response may contain it.
	View store.ScopeView
}

// Complete reports whether every node has reported all that it left.
func (l Left) Complete() bool {
	return len(l.Silent) == 0 && !slices.ContainsFunc(l.Unsettled, func(u lease.Lease) bool { return !u.Accounted && !u.Confirm })
}

// Left reads what the former holders of a scope left behind.
func (c *Core) Left(ctx context.Context, view store.ScopeView) (Left, error) {
	l := Left{Record: view.Record, View: view, PolicyValues: c.ListPolicyValues(view.Record)}
	if len(view.Leases) > 0 {
		l.Holder = &view.Leases[0]
		l.HolderCount = len(view.Leases)
		l.Holders = slices.Clone(view.Leases[:min(l.HolderCount, MaxNamedHolders)])
	}
	var err error
	if l.Unsettled, err = c.cfg.Store.Unsettled(ctx, view.Record.Scope, MaxRows); err != nil {
		return Left{}, fmt.Errorf("read unsettled leases: %w", err)
	}
	if l.Effects, err = c.cfg.Store.Effects(ctx, view.Record.Scope, input.MaxEffects); err != nil {
		return Left{}, fmt.Errorf("read effects: %w", err)
	}
	if l.Silent, err = c.SilentNodes(ctx, l.Record); err != nil {
		return Left{}, err
	}
	if l.Record.State == lease.Blocked || l.Record.State == lease.Quarantined {
		l.Effects, l.Finished = splitFinished(l.Effects, l.Unsettled)
		l.Checklist = new(lease.NewChecklist(l.Record, l.Unsettled, lease.UnresolvedEffects(l.Effects), l.Silent))
		l.ReopensIn = c.TimeUntilReopen(l.Record, l.Unsettled)
	}
	l.MayCheck = c.Facts(c.cfg.Engine.StoreNow()).MayCheck(c.cfg.Policies.Find(l.Record.Scope).Policy, l.Record, l.Unsettled, len(l.Silent) > 0)
	return l, nil
}

// TimeUntilReopen returns how long it takes until a scope reopens by itself under reopen_after, for display. It
// is zero if the scope has no timed block.
func (c *Core) TimeUntilReopen(r lease.Record, unsettled []lease.Lease) time.Duration {
	now := c.cfg.Engine.StoreNow()
	block, isTimed := c.Facts(now).FindTimedBlock(c.FindPolicyInForce(r), r, unsettled)
	if !isTimed {
		return 0
	}
	return block.ReopensIn(now).Round(time.Second)
}

// NeedsOperatorToReopen reports whether no job may reopen r. silent are the nodes that have not reported since a
// data loss. It only chooses the advice: the rules decide.
func NeedsOperatorToReopen(f lease.Facts, p lease.Policy, r lease.Record, silent []string) bool {
	lacksHistory := f.AwaitsOperator(r) || len(silent) > 0
	return r.State == lease.Quarantined || p.OnlyOperatorsReopen || lacksHistory
}

// splitFinished keeps the effects that have succeeded or failed apart, because a released reconciler resolves
// all the others.
func splitFinished(evidence []lease.Evidence, unsettled []lease.Lease) (others, finished []lease.Evidence) {
	for _, e := range evidence {
		isFinished := e.Effect.State == effect.Succeeded || e.Effect.State == effect.Failed
		if isFinished {
			finished = append(finished, e)
		}
		if !isFinished || isListedTwice(e.Effect, unsettled) {
			others = append(others, e)
		}
	}
	return others, finished
}

// isListedTwice reports whether the finished effect e is in Left.Effects as well as in Left.Finished. A check that
// reads only the former needs it.
func isListedTwice(e effect.Effect, unsettled []lease.Lease) bool {
	if e.Key != "" {
		return true
	}
	return slices.ContainsFunc(unsettled, func(l lease.Lease) bool {
		listsAll := l.Confirm || !l.Accounted
		return l.ID == e.Lease && listsAll
	})
}

// CheckFinding refuses a finding that is empty or malformed.
func CheckFinding(f Finding) error {
	if len(f.Resolutions) == 0 && !f.Reopen {
		return &input.Error{Field: "resolutions", Problem: "must name at least one effect, or reopen must be set"}
	}
	if len(f.Resolutions) > input.MaxEffects {
		return &input.Error{Field: "resolutions", Value: fmt.Sprint(len(f.Resolutions)), Problem: fmt.Sprintf("must be at most %d", input.MaxEffects)}
	}
	for i, r := range f.Resolutions {
		if err := input.CheckText(fmt.Sprintf("resolutions[%d].seen", i), r.Seen, input.MaxReason); err != nil {
			return err
		}
	}
	if err := input.CheckOptionalText("user", f.User, lease.MaxName); err != nil {
		return err
	}
	if len(f.Without) > 0 {
		if err := input.CheckText("without_reason", f.Reason, input.MaxReason); err != nil {
			return err
		}
	}
	if f.Reopen {
		return input.CheckText("seen", f.Seen, input.MaxReason)
	}
	return nil
}

// Reporter is a node that may have held leases that the store has lost.
type Reporter struct {
	lease.Session
	Transient  bool      // its node serves one job, and is deleted after its session
	Revoked    bool      // its node cannot connect, and so cannot report
	HasNoRow   bool      // the database has lost its node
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
		n, hasRow := of[store.NodeKey(s.Node, s.Tenants)]
		if !hasRow {
			n, hasRow = of[store.NodeKey(s.Node, nil)] // a decision about any node with that name
		}
		w := Reporter{Session: s, Transient: n.Transient(), Revoked: n.State == store.NodeRevoked, HasNoRow: !hasRow, reportedAt: n.ReportedAt}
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

// UnseenScopes returns one closed record for each tenant that loss awaits and that has a node among all.
// It stands for the scopes of that tenant which the store has never granted (lease.Facts.CloseUnseen).
func UnseenScopes(all []Reporter, loss *lease.DataLoss) []lease.Record {
	var tenants []string
	for _, w := range all {
		tenants = append(tenants, w.Tenants...)
	}
	slices.Sort(tenants)
	var out []lease.Record
	for _, tenant := range slices.Compact(tenants) {
		s, err := scope.New(tenant, scope.Environment, "unseen")
		if err == nil && loss.Awaits(tenant) { // a tenant with an invalid name has no scopes
			out = append(out, lease.Record{Scope: s, State: lease.Blocked, Forgotten: true, ForgottenAt: loss.At})
		}
	}
	return out
}

// AwaitedNodes lists the nodes that the unseen scopes wait for, in the order of their tenants. A node is
// listed once for each of them, with that tenant alone.
func (c *Core) AwaitedNodes(ctx context.Context, loss *lease.DataLoss) ([]Reporter, error) {
	if !loss.IsOpen() {
		return nil, nil
	}
	all, err := c.Reporters(ctx, loss.At)
	if err != nil {
		return nil, err
	}
	var out []Reporter
	for _, r := range UnseenScopes(all, loss) {
		listed := map[string]bool{} // a node can have several sessions
		for _, w := range AwaitedReporters(all, r, c.LongestLostLease()) {
			if !listed[w.Node] {
				w.Tenants = []string{r.Scope.Tenant()}
				out = append(out, w)
			}
			listed[w.Node] = true
		}
	}
	return out, nil
}
