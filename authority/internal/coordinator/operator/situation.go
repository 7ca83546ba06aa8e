package operator

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/forecast"
	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/scope"
)

const (
	situationCalls = 50
	// sidecarQueryTimeout is how long a sidecar may take before its last report is used instead.
	sidecarQueryTimeout = 150 * time.Millisecond
	// maxShownRejections bounds Situation.Rejections.
	maxShownRejections = 5
)

// Situation is one scope as a user sees it now, for a page that shows the scope or a decision about it.
// Explanation adds sentences.
type Situation struct {
	ScopeFacts
	Scope         scope.Scope
	Status        ScopeStatus
	OtherStatuses []ScopeStatus
	Forecast      forecast.Scope
	Device        *Device              // nil: it is not in the inventory
	Past          []lease.Lease        // the latest ones that have ended, the newest first
	Pending       []lease.PendingForce // wait for a second operator
	// PolicyValues has the keys that the configuration sets for the scope.
	PolicyValues []policy.Value

	// Rejections are the first stale writes of the latest leases that had one, the newest first. An Explanation
	// lacks them.
	Rejections []lease.Audit
}

// Situation reads a scope for a user.
func (c *Coordinator) Situation(ctx context.Context, p access.Operator, text string) (Situation, error) {
	s, err := c.readSituation(ctx, p, text)
	if err != nil {
		return Situation{}, err
	}
	if s.Closure != nil {
		closures := []Closure{*s.Closure}
		s.Closure = &closures[0]
		err = c.addRefusalCounts(ctx, closures)
	}
	err = errors.Join(err, c.addRejections(ctx, ViewOf(p), &s))
	return s, err
}

func (c *Coordinator) readSituation(ctx context.Context, p access.Operator, text string) (s Situation, err error) {
	if err := checkReadRole(p); err != nil {
		return s, err
	}
	stored, err := c.loadReadableScope(ctx, p, text)
	if err != nil {
		return s, err
	}
	s.Scope = stored.Record.Scope
	q := queryOneScope(s.Scope, coordinator.MostAhead)
	q.view = &stored
	set, err := c.readScopeForForecast(ctx, q)
	if err != nil {
		return s, err
	}
	c.addResetsUnderLeases(ctx, set)
	view := ViewOf(p)
	s.ScopeFacts = set.Of(s.Scope)
	for i, r := range s.Reservations {
		s.Reservations[i] = view.Reservation(r)
	}
	for _, l := range set.latest[s.Scope] {
		if l.State == lease.Ended {
			s.Past = append(s.Past, view.Lease(l))
		}
	}
	s.Status, _ = s.DeriveStatus()
	s.OtherStatuses = s.ListOtherStatuses(s.Status)
	s.Forecast = s.ComputeForecast()
	s.PolicyValues = c.core.ListPolicyValues(s.Record)
	if s.device.entry != nil {
		s.Device = new(c.describeDevice(view, s.device.entry, s.ScopeFacts))
	}
	s.Pending, err = c.loadPendingForces(ctx, p, stored)
	return s, err
}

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
