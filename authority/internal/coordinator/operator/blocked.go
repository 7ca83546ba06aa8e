package operator

import (
	"context"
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
	CauseHistoryCut Cause = "history-cut"     // the database was restored, or failed over
	CauseSilentNode Cause = "silent-node"     // the node of the last holder has not reported what it left
	CauseUnknown    Cause = "unknown-outcome" // it has, and a write or a killed command had an unknown outcome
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

	WaitersByLabel []string // ids of the requests for any device that it could serve; see AddWaitersByLabel

	isQuarantinedByReset bool
}

// Clean reports whether no call without an outcome is known, so that an operator may reopen the scope
// together with others. It is no proof that nothing ran: see IsHolderUnreported.
func (c Closure) Clean() bool {
	unknown := slices.ContainsFunc(c.Unsettled, func(l lease.Lease) bool { return l.Unknown > 0 })
	needsReset := c.Cause == CauseQuarantine || c.Cause == CauseReset || c.Cause == CauseResetting
	hasOpenCalls := len(c.Calls) > 0 || unknown
	isHeld := c.Present.ID != ""
	return !hasOpenCalls && !isHeld && !needsReset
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
func (c Closure) ReopenCommand() string {
	e := c.Record.Epoch
	short := fmt.Sprintf("--epoch %d.%d", e.Generation(), e.Counter())
	return strings.Replace(c.Checklist().Command(c.Record), "--epoch "+e.String(), short, 1)
}

// ProbeAdvice says until when the block needs no operator. It is empty unless each call has a scheduled probe.
func (c Closure) ProbeAdvice() string { return lease.AdviseAtProbe(lease.UnresolvedEffects(c.Calls)) }

// Prevention names the setting that prevents such a block. It is empty if there is none.
func (c Closure) Prevention() string { return lease.BlockPrevention(lease.UnresolvedEffects(c.Calls)) }

// LeaseOf returns the lease under which one of Calls ran.
func (c Closure) LeaseOf(e lease.Evidence) lease.Lease {
	if at := slices.IndexFunc(c.Unsettled, func(l lease.Lease) bool { return l.ID == e.Effect.Lease }); at >= 0 {
		return c.Unsettled[at]
	}
	return c.Last
}

// deriveFields fills in what follows from the other fields, the policy and the latest leases.
func (c *Closure) deriveFields(p lease.Policy, latest []lease.Lease) {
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
	c.Cause = c.deriveCause(p)
}

func (c Closure) deriveCause(p lease.Policy) Cause {
	switch {
	case c.Record.State == lease.Quarantined:
		return CauseQuarantine
	case p.OnUncleanEnd == lease.CleanAfter:
		return CauseReset
	case c.Record.Forgotten:
		return CauseHistoryCut
	case c.Last.Unsettled && c.Last.Node == "": // it was blocked at another site, so no node can report
		return CauseOther
	case slices.ContainsFunc(c.Unsettled, func(l lease.Lease) bool { return !l.Accounted }):
		return CauseSilentNode
	case len(c.Unsettled) > 0:
		return CauseUnknown
	}
	return CauseOther
}

// noLimit is the limit of a read that has none.
const noLimit = math.MaxInt32

// closureLeases is how far back the last holder is looked for, past reconcilers and resets.
const closureLeases = 4

// Blocked lists the scopes that are not open, by name. on is a scope or a pattern. If it is empty, the list
// has all scopes but the idle ones that a data loss keeps closed: there can be millions of those.
func (c *Coordinator) Blocked(ctx context.Context, p access.Person, on string, r page.Request) (page.Of[Closure], error) {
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
	rows, err := c.Closures(ctx, records.Rows)
	if err != nil {
		return none, err
	}
	err = c.AddWaitersByLabel(ctx, rows)
	return page.Map(page.Of[Closure]{Rows: rows, Next: records.Next, Total: records.Total}, ViewOf(p).redactClosure), err
}

// listClosed reads the idle scopes first, so that it misses none that is closed between the two reads.
func (c *Coordinator) listClosed(ctx context.Context, p access.Person, on string) ([]lease.Record, error) {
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
	c.Record.Reason, c.Last, c.Present = v.Text(c.Record.Reason), v.Lease(c.Last), v.Lease(c.Present)
	return c
}

// Closures describes closed scopes, in the same order. It checks no rights.
func (c *Coordinator) Closures(ctx context.Context, closed []lease.Record) ([]Closure, error) {
	if len(closed) == 0 {
		return nil, nil
	}
	out := make([]Closure, len(closed))
	of := make(map[scope.Scope]*Closure, len(closed))
	scopes := make([]scope.Scope, len(closed))
	for i, rec := range closed {
		out[i].Record, of[rec.Scope], scopes[i] = rec, &out[i], rec.Scope
	}
	if err := c.addUnsettledAndEffects(ctx, of); err != nil {
		return nil, err
	}
	latest, err := c.cfg.Store.LastLeases(ctx, scopes, closureLeases)
	if err != nil {
		return nil, fmt.Errorf("read the last holders: %w", err)
	}
	silent := silentNodeCache{}
	for i, rec := range closed {
		if err := c.completeClosure(ctx, &out[i], latest[rec.Scope]); err != nil {
			return nil, err
		}
		if out[i].Silent, err = silent.silentNodes(ctx, c.core, rec); err != nil {
			return nil, err
		}
	}
	if err := c.addResets(ctx, out); err != nil {
		return nil, err
	}
	return out, c.addRefusalCounts(ctx, of)
}

// completeClosure also finds a holder that is older than the latest leases. Only a scope with several
// holders can have one, and none outlives a data loss.
func (c *Coordinator) completeClosure(ctx context.Context, closure *Closure, latest []lease.Lease) error {
	rec := closure.Record
	p := c.core.FindPolicyInForce(rec)
	closure.deriveFields(p, latest)
	closure.isQuarantinedByReset = c.isQuarantinedByReset(p, rec, latest)
	closure.ReopensIn = c.core.TimeUntilReopen(rec, closure.Unsettled)
	site, err := c.readSiteState(ctx, rec)
	if err != nil {
		return err
	}
	if site.Unseen { // no hook is woken for it
		closure.Cause, closure.Since = CauseOther, site.MovedAt
	}
	mayHaveOlderHolder := len(latest) >= closureLeases && p.Slots() != 1 && !rec.Forgotten
	if closure.Present.ID != "" || !mayHaveOlderHolder {
		return nil
	}
	view, err := c.cfg.Store.Scope(ctx, rec.Scope)
	if len(view.Leases) > 0 {
		closure.Present = view.Leases[0]
	}
	return err
}

func (c *Coordinator) addRefusalCounts(ctx context.Context, of map[scope.Scope]*Closure) error {
	since := make(map[scope.Scope]time.Time, len(of))
	for s, closure := range of {
		since[s] = closure.Since
	}
	counts, err := c.cfg.Store.CountTurnedAway(ctx, since)
	for s, n := range counts {
		of[s].TurnedAway = n
	}
	return err
}

func (c *Coordinator) addUnsettledAndEffects(ctx context.Context, of map[scope.Scope]*Closure) error {
	unsettled, err := c.cfg.Store.Unsettled(ctx, scope.Scope{}, noLimit)
	if err != nil {
		return fmt.Errorf("read unsettled leases: %w", err)
	}
	ended := make(map[string]*Closure, len(unsettled))
	for _, l := range unsettled {
		if closure := of[l.Scope]; closure != nil {
			closure.Unsettled, ended[l.ID] = append(closure.Unsettled, l), closure
		}
	}
	open, err := c.cfg.Store.OpenEffects(ctx)
	if err != nil {
		return fmt.Errorf("read open effects: %w", err)
	}
	for _, e := range open {
		if closure := ended[e.Effect.Lease]; closure != nil {
			closure.Calls = append(closure.Calls, e)
		}
	}
	return nil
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
