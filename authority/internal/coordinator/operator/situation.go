package operator

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

const (
	situationCalls = 50
	// sidecarQueryTimeout is how long a sidecar may take before its last report is used instead.
	sidecarQueryTimeout = 150 * time.Millisecond
)

// Situation is the records of one scope as they are now, for a page that shows the scope or a
// decision about it. Explanation is the same in sentences.
type Situation struct {
	Record   lease.Record
	Policy   lease.Policy
	Held     []lease.Lease // the oldest first
	Sessions map[string]lease.Session
	Queue    []waitqueue.Waiter // in order, at most coordinator.MostAhead
	Past     []lease.Lease      // the latest ones that have ended, the newest first
	Usual    coordinator.Usual
	Promises []reservation.Reservation // alive, with the freezes that cover it
	Pending  []lease.PendingForce      // wait for a second operator
	Closure  *Closure                  // nil: it is open

	Rejections []lease.Audit // the first stale writes of the latest leases that had one, the newest first
}

// Situation reads a scope for a user.
func (c *Coordinator) Situation(ctx context.Context, p access.Person, text string) (Situation, error) {
	if err := checkReadRole(p); err != nil {
		return Situation{}, err
	}
	view, err := c.loadReadableScope(ctx, p, text)
	if err != nil {
		return Situation{}, err
	}
	sc := view.Record.Scope
	s := Situation{Record: view.Record, Policy: c.cfg.Policies.Find(sc).Policy, Held: view.Leases, Sessions: view.Sessions}
	x := Explanation{Scope: sc}
	if err := errors.Join(c.explainReservations(ctx, ViewOf(p), &x), c.addEndedLeases(ctx, ViewOf(p), &s), c.addClosure(ctx, &s)); err != nil {
		return Situation{}, err
	}
	s.Promises = x.Promises
	if err := c.addRejections(ctx, ViewOf(p), &s); err != nil {
		return Situation{}, err
	}
	if s.Pending, err = c.loadPendingForces(ctx, p, view); err != nil {
		return Situation{}, err
	}
	if s.Record.Queued > 0 {
		s.Queue, err = c.cfg.Store.Waiters(ctx, store.WaiterFilter{Scope: sc, Limit: coordinator.MostAhead})
	}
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
	s.Usual = coordinator.UsualDuration(s.Past)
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
	asking, cancel := context.WithTimeout(ctx, sidecarQueryTimeout)
	defer cancel()
	who := []connections.Node{{Name: l.Node, Tenants: []string{l.Scope.Tenant()}}}
	if reports, _ := c.cfg.Connections.Inspect(asking, who, connections.Question{Effects: true, Limit: situationCalls, Scope: l.Scope.String()}); len(reports) > 0 {
		calls := groupCallsByState(l, reports[0].Effects)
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
