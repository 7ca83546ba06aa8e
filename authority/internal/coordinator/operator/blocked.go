package operator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Cause says why a scope is closed. Scopes with one cause usually need one decision.
type Cause string

// The causes. They travel as their text.
const (
	CauseDataLoss   Cause = "history-cut"     // the database was restored, or failed over
	CauseSilentNode Cause = "silent-node"     // the node of the last holder has not reported what it left
	CauseUnknown    Cause = "unknown-outcome" // it has, and an effect had an unknown outcome, or the job was interrupted
	CauseReset      Cause = "awaits-reset"    // a reset must run, and no hook is expected to do it
	CauseResetting  Cause = "resetting"       // a reset hook takes it, so it needs no operator
	CauseQuarantine Cause = "quarantined"     // a reset failed, or the records contradict each other
	CauseOther      Cause = "other"           // the record has the reason
)

// Closure is a scope that is not open, with what an operator needs to decide about it.
type Closure struct {
	Record     lease.Record
	Cause      Cause
	Since      time.Time
	Last       lease.Lease      // of the holder that left it closed; zero: none is stored
	Present    lease.Lease      // of a reconciler, of a reset, or of a holder that is still there; zero: none
	Unsettled  []lease.Lease    // that ended uncleanly
	Calls      []lease.Evidence // of those, without an outcome
	Silent     []string         // nodes that have not reported since a data loss
	Reset      *Reset           // with CauseReset and CauseResetting
	TurnedAway int              // requests that were refused since it closed

	ReopensIn time.Duration // until it reopens by itself under reopen_after; zero: it does not
	ReopensAt time.Time     // the same as a time. A freeze can keep the scope closed for longer

	AllowsTimedBlocks bool // by its policy

	WaitersByLabel []string // ids of the requests for any device that it could serve; see describeWithWaiters

	Verdict Verdict

	isQuarantinedByReset bool
}

// Clean reports whether no work is known that may still run, so that an operator may reopen the scope
// together with others. It is no proof that nothing ran: see IsHolderUnreported.
func (c Closure) Clean() bool {
	unknown := slices.ContainsFunc(c.Unsettled, func(l lease.Lease) bool { return l.Unknown > 0 })
	needsReset := c.Cause == CauseQuarantine || c.Cause == CauseReset || c.Cause == CauseResetting
	hasRemoteWork := slices.ContainsFunc(c.Unsettled, lease.Lease.IsReopenScheduled) // also if its time was stopped
	mayStillRun := len(c.Calls) > 0 || unknown || hasRemoteWork || c.HasInterruptedJob()
	isHeld := c.Present.ID != ""
	return !mayStillRun && !isHeld && !needsReset
}

// HasInterruptedJob reports whether a lease blocks the scope only because its job did not end by itself.
func (c Closure) HasInterruptedJob() bool {
	return slices.ContainsFunc(c.Unsettled, lease.Lease.IsOnlyInterrupted)
}

// Unreported names the nodes that may know of calls which Calls lacks.
func (c Closure) Unreported() []string {
	out := slices.Clone(c.Silent)
	for _, l := range c.Unsettled {
		if !l.Accounted && !l.Confirm && l.Node != "" {
			out = append(out, l.Node)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// IsHolderUnreported reports whether the node of the last holder may have sent calls that Calls lacks.
func (c Closure) IsHolderUnreported() bool { return slices.Contains(c.Unreported(), c.Last.Node) }

// HasLostItsTime reports whether the time of reopen_after had begun, and no longer reopens the scope.
func (c Closure) HasLostItsTime() bool {
	return c.ReopensIn == 0 && slices.ContainsFunc(c.Unsettled, lease.Lease.IsReopenScheduled)
}

// KilledCommands returns those of Calls that stand for a killed command.
func (c Closure) KilledCommands() []lease.Evidence {
	return slices.DeleteFunc(slices.Clone(c.Calls), func(e lease.Evidence) bool { return !e.Effect.IsKilledCommand() })
}

// ProviderCalls returns the others.
func (c Closure) ProviderCalls() []lease.Evidence {
	return slices.DeleteFunc(slices.Clone(c.Calls), func(e lease.Evidence) bool { return e.Effect.IsKilledCommand() })
}

// Checklist returns what a reopening has to name.
func (c Closure) Checklist() lease.Checklist {
	return lease.NewChecklist(c.Record, c.Unsettled, lease.UnresolvedEffects(c.Calls), c.Silent)
}

// ReopenCommand returns the command with which an operator reopens the scope. It has the short epoch.
func (c Closure) ReopenCommand() string { return c.Checklist().ShortCommand(c.Record) }

// ProbeAdvice says until when the block needs no operator. It is empty unless each call has a scheduled probe.
func (c Closure) ProbeAdvice() string { return lease.AdviseAtProbe(lease.UnresolvedEffects(c.Calls)) }

// Prevention names the setting that prevents such a block. It is empty if there is none.
func (c Closure) Prevention() string {
	if c.HasInterruptedJob() && c.Verdict.lacksTime {
		return "With reopen_after in the policy, the block after an interrupted job ends by itself. " +
			"For a service that is stopped by a signal, set reopen_covers: connections"
	}
	return lease.BlockPrevention(lease.UnresolvedEffects(c.Calls))
}

// LeaseOf returns the lease under which one of Calls ran.
func (c Closure) LeaseOf(e lease.Evidence) lease.Lease {
	if at := slices.IndexFunc(c.Unsettled, func(l lease.Lease) bool { return l.ID == e.Effect.Lease }); at >= 0 {
		return c.Unsettled[at]
	}
	return c.Last
}

// setHoldersAndSince sets Last, Present and Since.
func (c *Closure) setHoldersAndSince(latest []lease.Lease) {
	for _, l := range slices.Backward(latest) {
		if l.State != lease.Ended {
			c.Present = l
		}
		if l.Purpose == lease.Work && l.Holder.ID != "" {
			c.Last = l
		}
	}
	for _, l := range c.Unsettled { // on a scope with a capacity, later holders may have done no harm
		if l.Purpose == lease.Work && (!c.Last.Unsettled || l.Epoch > c.Last.Epoch) {
			c.Last = l
		}
	}
	c.Since = c.Record.ForgottenAt
	for _, l := range c.Unsettled {
		if c.Since.IsZero() || l.EndedAt.Before(c.Since) {
			c.Since = l.EndedAt
		}
	}
	if c.Since.IsZero() && len(latest) > 0 {
		c.Since = latest[0].EndedAt
	}
}

// noLimit is the limit of a read that has none.
const noLimit = math.MaxInt32

// closureLeases is how far back the last holder is looked for, past reconcilers and resets.
const closureLeases = 4

// Blocked lists the scopes that are not open, by name. on is a scope or a pattern. If it is empty, the list
// has all scopes but the idle ones that a data loss keeps closed: there can be millions of those.
func (c *Coordinator) Blocked(ctx context.Context, p access.Operator, on string, r page.Request) (page.Of[Closure], error) {
	var none page.Of[Closure]
	closed, err := c.listClosed(ctx, p, on)
	if err != nil {
		return none, err
	}
	records, err := page.Slice(page.Named("blocked", on), r.Within(0, coordinator.MaxRows), closed,
		func(rec lease.Record) string { return rec.Scope.String() }, strings.Compare)
	if err != nil {
		return none, err
	}
	rows, err := c.describeWithWaiters(ctx, records.Rows, labelQueueCache{})
	return page.Of[Closure]{Rows: rows, Next: records.Next, Total: records.Total}.Map(ViewOf(p).redactClosure), err
}

// listClosed reads the idle scopes first, so that it misses none that is closed between the two reads.
func (c *Coordinator) listClosed(ctx context.Context, p access.Operator, on string) ([]lease.Record, error) {
	of, one, err := parseScopeSelection(p, on, "")
	if err != nil {
		return nil, err
	}
	var idle []lease.Record
	if on != "" {
		idle, err = c.listIdleClosed(ctx, of, one)
		if err != nil {
			return nil, err
		}
	}
	stored, err := c.cfg.Store.Closed(ctx, noLimit)
	if err != nil {
		return nil, err
	}
	byScope := map[scope.Scope]lease.Record{}
	for _, rec := range slices.Concat(idle, stored) {
		if of.Selects(rec.Scope.String()) {
			byScope[rec.Scope] = rec
		}
	}
	return slices.Collect(maps.Values(byScope)), nil
}

func (v View) redactClosure(c Closure) Closure {
	c.Record.Reason = v.Text(c.Record.Reason)
	c.Last = v.Lease(c.Last)
	c.Present = v.Lease(c.Present)
	if c.Reset != nil {
		c.Reset.LastFailure = v.Text(c.Reset.LastFailure)
	}
	return c
}

// Closures describes closed scopes, in the same order. It checks no rights.
func (c *Coordinator) Closures(ctx context.Context, closed []lease.Record) ([]Closure, error) {
	out, err := c.judgeRecords(ctx, closed)
	if len(out) == 0 {
		return nil, err
	}
	return out, c.addRefusalCounts(ctx, out)
}

// describeWithWaiters is Closures with WaitersByLabel.
func (c *Coordinator) describeWithWaiters(ctx context.Context, closed []lease.Record, queues labelQueueCache) ([]Closure, error) {
	out, err := c.Closures(ctx, closed)
	if err != nil {
		return nil, err
	}
	inv := c.core.Inventory()
	rules := c.core.DeviceRules()
	for i := range out {
		d := inv.Find(out[i].Record.Scope)
		if d == nil {
			continue
		}
		waiters, err := queues.read(ctx, c.core, inv.QueueOf(d))
		if err != nil {
			return nil, err
		}
		for _, w := range waiters {
			if rules.CouldServe(d, w) {
				out[i].WaitersByLabel = append(out[i].WaitersByLabel, w.ID)
			}
		}
	}
	return out, nil
}

// judgeRecords is Closures without TurnedAway.
func (c *Coordinator) judgeRecords(ctx context.Context, closed []lease.Record) ([]Closure, error) {
	if len(closed) == 0 {
		return nil, nil
	}
	all := make([]ClosureFacts, len(closed))
	silent := silentNodeCache{}
	for i, rec := range closed {
		nodes, err := silent.silentNodes(ctx, c.core, rec)
		if err != nil {
			return nil, err
		}
		all[i] = ClosureFacts{Record: rec, Silent: nodes}
	}
	if err := c.addUnsettledAndEffects(ctx, all); err != nil {
		return nil, err
	}
	return c.judgeScopes(ctx, all)
}

// JudgeEvidence returns the closure of one scope as v shows it, without TurnedAway. It returns nil for an open
// scope. It checks no rights.
func (c *Coordinator) JudgeEvidence(ctx context.Context, v View, left coordinator.Left) (*Closure, error) {
	if !isClosed(left.Record) {
		return nil, nil
	}
	f := ClosureFacts{Record: left.Record, Unsettled: left.Unsettled, Silent: left.Silent}
	for _, e := range left.Effects {
		if e.Unresolved() && isUnderAny(e, left.Unsettled) {
			f.Calls = append(f.Calls, e)
		}
	}
	out, err := c.judgeScopes(ctx, []ClosureFacts{f})
	if err != nil {
		return nil, err
	}
	return new(v.redactClosure(out[0])), nil
}

func isUnderAny(e lease.Evidence, leases []lease.Lease) bool {
	return slices.ContainsFunc(leases, func(l lease.Lease) bool { return l.ID == e.Effect.Lease })
}

// judgeScopes takes facts with Record, Unsettled, Calls and Silent, and reads the rest.
func (c *Coordinator) judgeScopes(ctx context.Context, all []ClosureFacts) ([]Closure, error) {
	scopes := make([]scope.Scope, len(all))
	records := make([]lease.Record, len(all))
	for i, f := range all {
		scopes[i] = f.Record.Scope
		records[i] = f.Record
	}
	sites, err := c.readSiteStates(ctx, records)
	if err != nil {
		return nil, err
	}
	latest, err := c.cfg.Store.LastLeases(ctx, scopes, closureLeases)
	if err != nil {
		return nil, fmt.Errorf("read the last holders: %w", err)
	}
	rules := c.core.Facts(c.StoreNow())
	drains, err := c.readDrainsOfFailedResets(ctx, all, rules.Now)
	if err != nil {
		return nil, err
	}
	pause := c.cfg.Engine.History().Pause
	out := make([]Closure, len(all))
	for i, f := range all {
		f.Now = rules.Now
		f.Rules = rules
		f.Pause = pause
		f.Policy = c.core.FindPolicyInForce(f.Record)
		f.HasHook = HasResetHook(c.core, f.Record.Scope)
		f.Reservations = drains[f.Record.Scope.String()]
		f.Latest = latest[f.Record.Scope]
		if err := c.addOlderHolders(ctx, &f); err != nil {
			return nil, err
		}
		f.Site = sites[f.Record.Scope]
		out[i] = f.Judge()
	}
	return out, nil
}

// addOlderHolders finds the holders that are older than the latest leases. Only a scope with several
// holders can have one, and none outlives a data loss.
func (c *Coordinator) addOlderHolders(ctx context.Context, f *ClosureFacts) error {
	hasHolder := slices.ContainsFunc(f.Latest, func(l lease.Lease) bool { return l.State != lease.Ended })
	mayHaveOlderHolder := len(f.Latest) >= closureLeases && f.Policy.Slots() != 1 && !f.Record.Forgotten
	if hasHolder || !mayHaveOlderHolder {
		return nil
	}
	view, err := c.cfg.Store.Scope(ctx, f.Record.Scope)
	f.Latest = slices.Concat(f.Latest, view.Leases)
	return err
}

func (c *Coordinator) addRefusalCounts(ctx context.Context, closures []Closure) error {
	since := make(map[scope.Scope]time.Time, len(closures))
	for _, closure := range closures {
		since[closure.Record.Scope] = closure.Since
	}
	counts, err := c.cfg.Store.CountTurnedAway(ctx, since)
	for i, closure := range closures {
		closures[i].TurnedAway = counts[closure.Record.Scope]
	}
	return err
}

func (c *Coordinator) addUnsettledAndEffects(ctx context.Context, all []ClosureFacts) error {
	byScope := make(map[scope.Scope]*ClosureFacts, len(all))
	for i, f := range all {
		byScope[f.Record.Scope] = &all[i]
	}
	unsettled, open, err := c.readUnsettled(ctx, all)
	if err != nil {
		return fmt.Errorf("read the unsettled leases and their effects: %w", err)
	}
	byLease := make(map[string]*ClosureFacts, len(unsettled))
	for _, l := range unsettled {
		if f := byScope[l.Scope]; f != nil {
			f.Unsettled = append(f.Unsettled, l)
			byLease[l.ID] = f
		}
	}
	for _, e := range open {
		if f := byLease[e.Effect.Lease]; f != nil {
			f.Calls = append(f.Calls, e)
		}
	}
	return nil
}

// readUnsettled returns at least the unsettled leases of the scopes, and their open effects by id. For a single
// scope it reads no others.
func (c *Coordinator) readUnsettled(ctx context.Context, all []ClosureFacts) ([]lease.Lease, []lease.Evidence, error) {
	if len(all) > 1 {
		leases, errLeases := c.cfg.Store.Unsettled(ctx, scope.Scope{}, noLimit)
		open, errEffects := c.cfg.Store.OpenEffects(ctx)
		return leases, open, errors.Join(errLeases, errEffects)
	}
	leases, errLeases := c.cfg.Store.Unsettled(ctx, all[0].Record.Scope, noLimit)
	effects, errEffects := c.cfg.Store.Effects(ctx, all[0].Record.Scope, maxForecastEffects)
	open := slices.DeleteFunc(effects, func(e lease.Evidence) bool { return !e.Unresolved() })
	slices.SortFunc(open, func(a, b lease.Evidence) int { return strings.Compare(a.Effect.ID, b.Effect.ID) })
	return leases, open, errors.Join(errLeases, errEffects)
}

// silentNodeCache caches which nodes have not reported since a data loss. They are the same for all
// scopes of a tenant that the loss has closed.
type silentNodeCache map[tenantDataLoss][]string

type tenantDataLoss struct {
	tenant string
	at     time.Time
}

func (s silentNodeCache) silentNodes(ctx context.Context, core *coordinator.Core, rec lease.Record) (nodes []string, err error) {
	if !rec.Forgotten {
		return nil, nil
	}
	key := tenantDataLoss{rec.Scope.Tenant(), rec.ForgottenAt.UTC()}
	if _, known := s[key]; !known {
		if s[key], err = core.SilentNodes(ctx, rec); err != nil {
			delete(s, key)
		}
	}
	return s[key], err
}
