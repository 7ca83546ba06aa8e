package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
	"github.com/forgeyard/concurrency/shared/scope"
)

const (
	recentLeases = 10
	recentAudit  = 20
	// lastGranted is among how many leases the recent ones are looked for. The units of a scope
	// end in another order than they were granted.
	lastGranted = 1000
)

// Explanation is the Situation of a scope, with advice for the operator (FC-85).
type Explanation struct {
	Situation
	LastWork
	// State is one of the derived states, such as StateOwned, or else the stored state of a closed scope.
	State string
	// Manual is true if a data loss has closed the scope, and only an operator can open it.
	Manual bool
	Holder *lease.Summary
	// Holders has the first coordinator.MaxNamedHolders of all holders, the oldest first.
	Holders []*lease.Summary
	// EndsIn is the time until the holder's lease ends, if it is not renewed again.
	EndsIn time.Duration
	// GraceLeft is what is left of the grace of the holder's lease. It is zero without a grace.
	GraceLeft time.Duration
	// NotRenewedFor is zero unless the node of the holder has missed its renewals.
	NotRenewedFor time.Duration
	// Draining is the holder's lease if it is being ended, and otherwise nil.
	Draining *lease.Lease
	// Holds are the holds under the holder's lease, as its sidecar has just reported them.
	Holds []connections.Hold
	// Reached is true if the holder's sidecar has responded.
	Reached bool
	// Via names the other replica that the holder's sidecar is connected to, if that replica has not responded.
	Via string
	// Waiters has the first of the waiting requests.
	Waiters []coordinator.QueuedRequest
	// First is the waiting request that is served before any new one, or nil.
	First *coordinator.QueuedRequest
	// Recent has the leases that have ended last, the newest first.
	Recent     []lease.Lease
	Audit      []lease.Audit
	PolicyFrom string
	// Cleaners names the connected nodes that have a reset hook for the scope, if its policy wants one.
	Cleaners []string
	// HookNodes names all nodes that have declared such a hook, to any replica.
	HookNodes []string
	Site      SiteState
	Advice    []string
	Brief     Brief

	// MayReopen is true if the reader has the role to reopen the scope.
	MayReopen bool
	// Finished has the effects that have succeeded or failed under the leases that keep the scope closed.
	Finished []lease.Evidence
}

// Explain returns the holder, since when it holds, whether it is alive, and what the reader can do.
// It refuses a scope of another site in which this one has no lease left.
func (c *Coordinator) Explain(ctx context.Context, p access.Operator, text string) (Explanation, error) {
	s, err := c.readSituation(ctx, p, text)
	if err != nil {
		return Explanation{}, err
	}
	if err := c.core.CheckOwnedHere(s.Scope); err != nil && len(s.Held) == 0 {
		return Explanation{}, err
	}
	x := Explanation{
		Situation:  s,
		State:      s.projectState(),
		Manual:     s.Record.Forgotten && c.cfg.Engine.DataLoss().IsManual(),
		PolicyFrom: c.cfg.Policies.Find(s.Scope).Source,
		Cleaners:   c.core.Cleaners(s.Scope),
		HookNodes:  c.core.ListResetNodes(s.Scope),
		MayReopen:  MayReopen(p, s.Record),
	}
	if x.Policy.ResetsFreeScope {
		x.PolicyFrom += "; but the reset hook runs first after an ordinary job"
	}
	if x.Site, err = c.readSiteState(ctx, x.Record); err != nil {
		return Explanation{}, err
	}
	if x.LastWork, err = c.ReadLastWork(ctx, p, x.Record); err != nil {
		return Explanation{}, err
	}
	if err := errors.Join(c.explainHistory(ctx, &x), c.explainFinishedSteps(ctx, &x)); err != nil {
		return Explanation{}, err
	}
	c.explainHolder(ctx, &x)
	x.explainQueue(ViewOf(p))
	ViewOf(p).redactExplanation(&x)
	all := buildAdvice(x)
	x.Advice = all.listSentences()
	x.Brief = all.buildBrief()
	return x, nil
}

func (x *Explanation) explainQueue(view View) {
	for i, w := range x.Queue[:min(len(x.Queue), shownQueue)] {
		x.Waiters = append(x.Waiters, view.QueuedRequest(w))
		x.Waiters[i].Position = i + 1
	}
	if first := x.findFirstServed(); first != nil {
		x.First = new(view.QueuedRequest(*first))
	}
}

func (c *Coordinator) explainFinishedSteps(ctx context.Context, x *Explanation) error {
	if x.Closure == nil {
		return nil
	}
	left, err := c.core.Left(ctx, store.ScopeView{Record: x.Record})
	x.Finished = slices.DeleteFunc(left.Finished, func(e lease.Evidence) bool { return !isUnderAny(e, left.Unsettled) })
	return err
}

func (c *Coordinator) explainHolder(ctx context.Context, x *Explanation) {
	if len(x.Held) == 0 {
		return
	}
	f := x.Rules
	l := *x.mainLease()
	s := x.Sessions[l.Session]
	for _, held := range x.Held[:min(len(x.Held), coordinator.MaxNamedHolders)] {
		x.Holders = append(x.Holders, f.Summarize(held, x.Sessions[held.Session]))
	}
	x.Holder = f.Summarize(l, s)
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
		x.Draining = &l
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

func (c *Coordinator) explainHistory(ctx context.Context, x *Explanation) error {
	past, err := c.cfg.Store.Leases(ctx, store.LeaseFilter{Scope: x.Scope, Ended: true, State: lease.Ended, Limit: lastGranted})
	if err != nil {
		return err
	}
	slices.SortFunc(past, func(a, b lease.Lease) int { return b.EndedAt.Compare(a.EndedAt) })
	x.Recent = past[:min(len(past), recentLeases)]
	x.Audit, err = c.cfg.Store.Audit(ctx, x.Scope.String(), recentAudit)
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

// readSiteState takes a record of Core.Scope.
func (c *Coordinator) readSiteState(ctx context.Context, rec lease.Record) (SiteState, error) {
	states, err := c.readSiteStates(ctx, []lease.Record{rec})
	return states[rec.Scope], err
}

// readSiteStates reads the store only for scopes of a domain that has not been opened since its takeover.
func (c *Coordinator) readSiteStates(ctx context.Context, records []lease.Record) (map[scope.Scope]SiteState, error) {
	f := c.Facts()
	states := map[scope.Scope]SiteState{}
	var unseen []scope.Scope
	for _, rec := range records {
		s := deriveSiteState(f, c.cfg.Policies.Find(rec.Scope).Policy, rec)
		states[rec.Scope] = s
		if s.Unseen {
			unseen = append(unseen, rec.Scope)
		}
	}
	if len(unseen) == 0 {
		return states, nil
	}
	stored, err := c.cfg.Store.RecordsOf(ctx, unseen)
	for _, rec := range stored {
		s := states[rec.Scope]
		s.Unseen = !isClosed(rec) // else its row has a cause of its own
		states[rec.Scope] = s
	}
	return states, err
}

// deriveSiteState assumes that the stored record is open.
func deriveSiteState(f lease.Facts, p lease.Policy, rec lease.Record) SiteState {
	d := f.Domains.Of(rec.Scope.String())
	if d == nil {
		return SiteState{}
	}
	s := SiteState{Domain: d.Pattern, MovedAt: d.Last.At}
	if other := f.CheckOwnedHere(rec.Scope); other != nil {
		s.Elsewhere = other.Detail
		return s
	}
	s.Waits = f.Domains.Waits(*d)
	s.Handover = d.Handover.To
	s.Unseen = f.EffectiveRecord(p, lease.Record{Scope: rec.Scope, Epoch: rec.Epoch, State: lease.Open}).State != lease.Open
	return s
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
