package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/forecast"
	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

const (
	recentLeases = 10
	recentAudit  = 20
	// lastGranted is among how many leases the recent ones are looked for. The units of a scope
	// end in another order than they were granted.
	lastGranted = 1000
)

// Explanation is the state of a scope, with advice for the operator (FC-85).
type Explanation struct {
	Scope scope.Scope
	// Now is the time by the clock of the store.
	Now time.Time
	// State is one of the derived states, such as StateOwned, or else the stored state of a closed scope.
	State string
	Epoch epoch.Epoch
	// Ordinal is the highest ordinal that has succeeded, or 0.
	Ordinal uint64
	// StartedOrdinal is the highest ordinal that was granted, or 0.
	StartedOrdinal uint64
	Reason         string
	// LostData is true if a data loss has closed the scope.
	LostData bool
	// Manual is true if only an operator can open the scope after that data loss.
	Manual bool
	// Silent names the nodes for whose reports the closed scope waits.
	Silent []string
	Holder *lease.Summary
	// Holders has the first coordinator.MaxNamedHolders of all holders, the oldest first.
	Holders     []*lease.Summary
	HolderCount int
	// HeldUntil is the limit of the holder's lease. It is zero if the lease has none.
	HeldUntil time.Time
	// PlannedEnd is that limit, or the end of a loan. It is zero if there is neither.
	PlannedEnd time.Time
	// EndsIn is the time until the holder's lease ends, if it is not renewed again.
	EndsIn time.Duration
	// GraceLeft is what is left of the grace of the holder's lease. It is zero without a grace.
	GraceLeft time.Duration
	Drain     *Drain
	// Holds are the holds under the holder's lease, as its sidecar has just reported them.
	Holds []connections.Hold
	// Reached is true if the holder's sidecar has responded.
	Reached bool
	// Via names the other replica that the holder's sidecar is connected to, if that replica has not responded.
	Via string
	// Queued counts the requests that wait for the scope.
	Queued int
	// Queue has the first of the waiting requests.
	Queue []coordinator.QueuedRequest
	// First is the waiting request that is served before any new one, or nil.
	First *coordinator.QueuedRequest
	// Reservations are the scope's reservations that are alive, and the freezes that cover it.
	Reservations []reservation.Reservation
	Usual        coordinator.Usual
	// Recent has the leases that have ended last, the newest first.
	Recent []lease.Lease
	// LastSuccess is the last lease that has succeeded with an ordinal or an operation, or nil.
	LastSuccess *lease.Lease
	// Unsettled has the ended leases that keep the scope closed.
	Unsettled  []lease.Lease
	Audit      []lease.Audit
	Policy     lease.Policy
	PolicyFrom string
	TimePause  time.Duration
	// Cleaners names the connected nodes that have a reset hook for the scope, if its policy wants one.
	Cleaners []string
	// HookNodes names all nodes that have declared such a hook, to any replica.
	HookNodes []string
	// Reset is nil unless the scope is blocked until a reset.
	Reset *Reset
	// IsChecked is true if the holder is a health check.
	IsChecked bool
	// Device is nil if the scope is not in the inventory.
	Device *Device
	// Forces are the force releases that wait for a second operator.
	Forces []lease.PendingForce
	Site   SiteState
	Advice []string
	Brief  Brief

	// NotRenewedFor is zero unless the node of the holder has missed its renewals.
	NotRenewedFor time.Duration

	// Forecast says what is in the way, and what happens to the waiting jobs.
	Forecast forecast.Scope
	// PolicyValues has the keys that the configuration sets for the scope.
	PolicyValues []policy.Value

	// The following fields are set only for a blocked or quarantined scope.

	// OpenEffects are the effects without a known outcome.
	OpenEffects []effect.Effect
	// MayReopen is true if the reader has the role to reopen the scope.
	MayReopen bool
	Checklist lease.Checklist
	// Finished has the effects of the Unsettled leases that have succeeded or failed.
	Finished []lease.Evidence
	// ReopensIn is the time until the scope reopens by itself under reopen_after. It is zero if it will not.
	ReopensIn time.Duration

	// closure is nil if the scope is open.
	closure *Closure
}

// Drain says why a lease is ending and when it must have ended.
type Drain struct {
	Reason lease.EndReason
	By     string
	Detail string
	In     time.Duration // at the latest
}

// The derived states (DESIGN 3, Scope 3).
const (
	StateFree     = "free"
	StateKept     = "kept" // nobody holds it, and a waiting request is served first
	StateOwned    = "owned"
	StateDraining = "draining"
	StateCleaning = "cleaning"
)

// Explain returns the holder, since when it holds, whether it is alive, and what the reader can do.
// It refuses a scope of another site in which this one has no lease left.
func (c *Coordinator) Explain(ctx context.Context, p access.Operator, text string) (Explanation, error) {
	if err := checkReadRole(p); err != nil {
		return Explanation{}, err
	}
	view, err := c.loadReadableScope(ctx, p, text)
	if err != nil {
		return Explanation{}, err
	}
	if err := c.core.CheckOwnedHere(view.Record.Scope); err != nil && len(view.Leases) == 0 {
		return Explanation{}, err
	}
	x := Explanation{Scope: view.Record.Scope, Epoch: view.Record.Epoch, Ordinal: view.Record.Ordinal, Reason: view.Record.Reason, State: StateFree, Queued: view.Record.Queued}
	x.StartedOrdinal = view.Record.Started.Ordinal
	found := c.cfg.Policies.Find(x.Scope)
	x.Policy, x.PolicyFrom = c.core.Inventory().AdjustPolicy(view.Record, found.Policy), found.Source
	if x.Policy.ResetsFreeScope {
		x.PolicyFrom += "; but the reset hook runs first after an ordinary job"
	}
	x.PolicyValues = c.core.ListPolicyValues(view.Record)
	x.Now, x.TimePause = c.cfg.Engine.StoreNow(), c.cfg.Engine.History().Pause
	x.Cleaners, x.LostData = c.core.Cleaners(x.Scope), view.Record.Forgotten
	x.HookNodes = c.core.ListResetNodes(x.Scope)
	x.Manual = x.LostData && c.cfg.Engine.DataLoss().IsManual()
	if x.Site, err = c.readSiteState(ctx, view.Record); err != nil {
		return Explanation{}, err
	}
	if view.Record.State != lease.Open && view.Record.State != "" {
		x.State = string(view.Record.State)
	}
	c.explainHolder(ctx, view, &x)
	if err := errors.Join(c.explainQueue(ctx, ViewOf(p), &x), c.explainReservations(ctx, ViewOf(p), &x), c.explainHistory(ctx, view.Record, view.Leases, &x)); err != nil {
		return Explanation{}, err
	}
	if x.LastSuccess != nil {
		*x.LastSuccess = ViewOf(p).Lease(*x.LastSuccess)
	}
	if x.Forces, err = c.loadPendingForces(ctx, p, view); err != nil {
		return Explanation{}, err
	}
	if err := errors.Join(c.explainDevice(ctx, p, view, &x), c.explainBlock(ctx, p, view, &x)); err != nil {
		return Explanation{}, err
	}
	if err := c.explainForecast(ctx, view, &x); err != nil {
		return Explanation{}, err
	}
	if x.State == StateFree && x.First != nil {
		x.State = StateKept
	}
	ViewOf(p).redactExplanation(&x)
	all := buildAdvice(x)
	x.Advice = all.listSentences()
	x.Brief = all.buildBrief()
	return x, nil
}

// explainDevice adds the entry in the inventory, and whether a health check runs.
func (c *Coordinator) explainDevice(ctx context.Context, p access.Operator, view store.ScopeView, x *Explanation) (err error) {
	if x.Device, err = c.Device(ctx, p, x.Scope); err != nil {
		return err
	}
	x.IsChecked = x.State == StateCleaning && view.Record.State == lease.Open
	return nil
}

func (c *Coordinator) explainHolder(ctx context.Context, view store.ScopeView, x *Explanation) {
	if len(view.Leases) == 0 {
		return
	}
	l := view.Leases[max(slices.IndexFunc(view.Leases, func(l lease.Lease) bool { return l.Units() > 0 }), 0)] // the others run beside it
	s := view.Sessions[l.Session]
	f := c.core.Facts(c.cfg.Engine.StoreNow())
	x.HolderCount = len(view.Leases)
	for _, held := range view.Leases[:min(x.HolderCount, coordinator.MaxNamedHolders)] {
		x.Holders = append(x.Holders, f.Summarize(held, view.Sessions[held.Session]))
	}
	x.State = StateOwned
	if l.Purpose == lease.Clean {
		x.State = StateCleaning
	}
	x.Holder, x.HeldUntil = f.Summarize(l, s), l.MaxUntil
	x.PlannedEnd = l.PlannedEnd()
	x.EndsIn = max(f.ForecastEnd(x.Policy, l, s).Sub(f.Now), 0)
	x.GraceLeft = f.GraceLeft(x.Policy, l, s)
	if l.Session == "" {
		return // an operator's claim or a keep has no sidecar that knows more
	}
	node := c.readNodeOf(ctx, s)
	health := node.Health.Assess(s, f.Now)
	isReconnecting := health.Condition == nodehealth.Silent && x.Holder.Alive
	if health.Condition == nodehealth.Uncertain || isReconnecting {
		x.NotRenewedFor = health.RenewedAgo
	}
	if l.State == lease.Draining {
		x.State = StateDraining
		x.Drain = &Drain{Reason: l.EndReason, By: l.EndedBy, Detail: l.EndDetail, In: x.EndsIn}
	}
	asked := c.cfg.Relay.Inspect(ctx, []connections.Node{{Name: l.Node, Tenants: []string{l.Scope.Tenant()}}}, connections.Question{}, 0)
	if len(asked.Reports) == 0 {
		if via := c.findOtherReplica(node, s, x.Holder.Alive); c.isSilentReplica(asked, via) {
			x.Via = via
		}
	}
	for _, r := range asked.Reports {
		x.Reached = true
		for _, h := range r.Holds {
			if h.Lease == l.ID { // others of that node may wait for it
				x.Holds = append(x.Holds, h)
			}
		}
	}
}

func (c *Coordinator) explainHistory(ctx context.Context, rec lease.Record, held []lease.Lease, x *Explanation) error {
	past, err := c.cfg.Store.Leases(ctx, store.LeaseFilter{Scope: x.Scope, Ended: true, State: lease.Ended, Limit: lastGranted})
	if err != nil {
		return err
	}
	if x.LastSuccess, err = c.findLastSuccess(ctx, rec, past); err != nil {
		return err
	}
	slices.SortFunc(past, func(a, b lease.Lease) int { return b.EndedAt.Compare(a.EndedAt) })
	x.Recent = past[:min(len(past), recentLeases)]
	x.Usual = coordinator.UsualDuration(slices.Concat(held, past))
	if x.Unsettled, err = c.cfg.Store.Unsettled(ctx, x.Scope, coordinator.MaxRows); err != nil {
		return err
	}
	x.Audit, err = c.cfg.Store.Audit(ctx, x.Scope.String(), recentAudit)
	return err
}

const (
	situationCalls = 50
	// sidecarQueryTimeout is how long a sidecar may take before its last report is used instead.
	sidecarQueryTimeout = 150 * time.Millisecond
)

// Situation is the records of one scope as they are now, for a page that shows the scope or a
// decision about it. Explanation is the same in sentences.
type Situation struct {
	Record       lease.Record
	Policy       lease.Policy
	Held         []lease.Lease // the oldest first
	Sessions     map[string]lease.Session
	Queue        []waitqueue.Waiter // in order, at most coordinator.MostAhead
	Past         []lease.Lease      // the latest ones that have ended, the newest first
	Usual        coordinator.Usual
	Reservations []reservation.Reservation // alive, with the freezes that cover it
	Pending      []lease.PendingForce      // wait for a second operator
	Closure      *Closure                  // nil: it is open
	Forecast     forecast.Scope

	Rejections []lease.Audit // the first stale writes of the latest leases that had one, the newest first

	// PolicyValues has the keys that the configuration sets for the scope.
	PolicyValues []policy.Value
}

// Situation reads a scope for a user.
func (c *Coordinator) Situation(ctx context.Context, p access.Operator, text string) (Situation, error) {
	if err := checkReadRole(p); err != nil {
		return Situation{}, err
	}
	view, err := c.loadReadableScope(ctx, p, text)
	if err != nil {
		return Situation{}, err
	}
	sc := view.Record.Scope
	s := Situation{Record: view.Record, Policy: c.cfg.Policies.Find(sc).Policy, Held: view.Leases, Sessions: view.Sessions}
	s.PolicyValues = c.core.ListPolicyValues(view.Record)
	x := Explanation{Scope: sc}
	if err := errors.Join(c.explainReservations(ctx, ViewOf(p), &x), c.addEndedLeases(ctx, ViewOf(p), &s), c.addClosure(ctx, &s)); err != nil {
		return Situation{}, err
	}
	s.Reservations = x.Reservations
	if err := c.addRejections(ctx, ViewOf(p), &s); err != nil {
		return Situation{}, err
	}
	if s.Pending, err = c.loadPendingForces(ctx, p, view); err != nil {
		return Situation{}, err
	}
	if s.Record.Queued > 0 {
		s.Queue, err = c.cfg.Store.Waiters(ctx, store.WaiterFilter{Scope: sc, Limit: coordinator.MostAhead})
	}
	if err != nil {
		return Situation{}, err
	}
	err = c.addForecast(ctx, view, &s)
	return s, err
}

func (c *Coordinator) addEndedLeases(ctx context.Context, v View, s *Situation) error {
	sc := s.Record.Scope
	latest, err := c.cfg.Store.LastLeases(ctx, []scope.Scope{sc}, len(s.Held)+2*coordinator.UsualOf)
	for _, l := range latest[sc] {
		if l.State == lease.Ended {
			s.Past = append(s.Past, v.Lease(l))
		}
	}
	s.Usual = coordinator.UsualDuration(latest[sc])
	return err
}

func (c *Coordinator) addClosure(ctx context.Context, s *Situation) error {
	if s.Record.State == lease.Open {
		return nil
	}
	closures, err := c.Closures(ctx, []lease.Record{s.Record})
	if err == nil {
		s.Closure = &closures[0]
	}
	return err
}

// Calls are the latest effects of one lease.
type Calls struct {
	// Asked says that the sidecar has just answered. Otherwise the lists have what it reported
	// with its heartbeats, which leaves out calls that began and ended between two of them.
	Asked    bool
	InFlight []effect.Effect
	Unknown  []effect.Effect
	Answered []effect.Effect // the newest first
}

// CallsOf asks the holder's sidecar for the calls under a lease of a Situation.
func (c *Coordinator) CallsOf(ctx context.Context, l lease.Lease) (Calls, error) {
	if latest, ok := c.fetchLatestEffects(ctx, l); ok {
		calls := groupCallsByState(l, latest)
		calls.Asked = true
		return calls, nil
	}
	reported, err := c.cfg.Store.Effects(ctx, l.Scope, situationCalls)
	effects := make([]effect.Effect, len(reported))
	for i, e := range reported {
		effects[i] = e.Effect
	}
	return groupCallsByState(l, effects), err
}

// fetchLatestEffects asks the sidecar of l for the latest effects on its scope, also those of other leases.
// ok is false if the sidecar has not responded in time.
func (c *Coordinator) fetchLatestEffects(ctx context.Context, l lease.Lease) (_ []effect.Effect, ok bool) {
	who := []connections.Node{{Name: l.Node, Tenants: []string{l.Scope.Tenant()}}}
	question := connections.Question{Effects: true, Limit: situationCalls, Scope: l.Scope.String()}
	reports := c.cfg.Relay.Inspect(ctx, who, question, sidecarQueryTimeout).Reports
	if len(reports) == 0 {
		return nil, false
	}
	return reports[0].Effects, true
}

func groupCallsByState(l lease.Lease, effects []effect.Effect) (calls Calls) {
	slices.SortStableFunc(effects, func(a, b effect.Effect) int { return b.StartedAt.Compare(a.StartedAt) })
	for _, e := range effects {
		switch {
		case e.Lease != l.ID || e.IsKilledCommand():
		case e.Open():
			calls.InFlight = append(calls.InFlight, e)
		case e.State == effect.Unknown:
			calls.Unknown = append(calls.Unknown, e)
		case e.Status != 0 || e.State == effect.Succeeded:
			calls.Answered = append(calls.Answered, e)
		}
	}
	return calls
}

// maxShownRejections bounds Situation.Rejections.
const maxShownRejections = 5

// addRejections reads the audit log only if a lease of s.Past has such a line, so that the search ends early.
func (c *Coordinator) addRejections(ctx context.Context, v View, s *Situation) error {
	marked := 0
	for _, l := range s.Past {
		if l.RejectedWrites() > 0 {
			marked++
		}
	}
	if marked == 0 {
		return nil
	}
	filter := store.AuditFilter{On: new(s.Record.Scope.String()), Actions: []string{auditaction.WriteRejected}}
	lines, err := c.cfg.Store.FindAudit(ctx, filter, nil, min(marked, maxShownRejections))
	for _, line := range lines {
		s.Rejections = append(s.Rejections, v.Audit(line.Audit))
	}
	return err
}

// SiteState is what its domain means for a scope. Without sites it is zero.
type SiteState struct {
	Domain    domain.Pattern
	Elsewhere string // names the other site that owns it
	Waits     string // why this site grants nothing for now
	Handover  string // the site that gets it
	Unseen    bool   // a takeover has closed it, and no record says so
	MovedAt   time.Time
}

// isWorthReporting reports whether there is something to report even of a scope that was never used here.
func (s SiteState) isWorthReporting() bool { return s.Unseen || s.Waits != "" || s.Handover != "" }

// readSiteState takes a record of Core.Scope. It reads the store only for a scope of a domain that
// has not been opened since its takeover.
func (c *Coordinator) readSiteState(ctx context.Context, rec lease.Record) (SiteState, error) {
	f := c.core.Facts(c.StoreNow())
	d := f.Domains.Of(rec.Scope.String())
	if d == nil {
		return SiteState{}, nil
	}
	s := SiteState{Domain: d.Pattern, MovedAt: d.Last.At}
	if other := f.CheckOwnedHere(rec.Scope); other != nil {
		s.Elsewhere = other.Detail
		return s, nil
	}
	s.Waits, s.Handover = f.Domains.Waits(*d), d.Handover.To
	seen := f.EffectiveRecord(c.cfg.Policies.Find(rec.Scope).Policy, lease.Record{Scope: rec.Scope, Epoch: rec.Epoch, State: lease.Open})
	if seen.State == lease.Open {
		return s, nil
	}
	stored, err := c.cfg.Store.Scope(ctx, rec.Scope)
	s.Unseen = stored.Record.State == lease.Open || stored.Record.State == "" // else its row has a cause of its own
	return s, err
}

// adviseSiteState says why the site grants nothing in the domain of the scope.
func adviseSiteState(x Explanation) []string {
	switch s := x.Site; {
	case s.Elsewhere != "":
		return []string{s.Elsewhere + ": ask there. This site only ends the leases that it still has."}
	case s.Waits != "":
		return []string{fmt.Sprintf("No new lease is granted for now: %s. See: forgeyard domains '%s'", s.Waits, s.Domain)}
	case s.Handover != "":
		return []string{fmt.Sprintf("%s is being handed over to site %s: holders finish, and new requests must ask there afterwards. See: forgeyard domains '%s'", s.Domain, s.Handover, s.Domain)}
	}
	return nil
}

// checkPatternOwnedHere refuses the name of a freeze or drain that lies wholly in the domains of
// other sites. What this site still has of it is not the one that counts.
func (c *Coordinator) checkPatternOwnedHere(pattern string) error {
	refused, _ := c.core.Facts(c.StoreNow()).CheckPatternOwnedHere(pattern)
	return coordinator.SiteError(refused)
}

// readNodeOf returns the node of a session. It only refines an explanation, so a failed read gives the zero value.
func (c *Coordinator) readNodeOf(ctx context.Context, s lease.Session) store.Node {
	named, err := c.cfg.Store.Named(ctx, s.Node)
	if err != nil {
		return store.Node{}
	}
	return coordinator.NodesByKey(named)[store.NodeKey(s.Node, s.Tenants)]
}

// findOtherReplica is the other replica that the node of a session is connected to.
func (c *Coordinator) findOtherReplica(node store.Node, s lease.Session, alive bool) string {
	connected, via := c.connectedReplica(NodeRow{Name: s.Node, Session: s, Stored: node, Alive: alive})
	if !connected || via == c.cfg.Replica {
		return ""
	}
	return via
}
