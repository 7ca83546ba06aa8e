package overview

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/forecast"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Limits of one read.
const (
	MaxClosures = 2000 // closed scopes with their details; the others are counted
	maxNewUsual = 500  // scopes whose usual duration is read; the others follow with the next reads
)

// records is everything that is alive, of all tenants.
type records struct {
	now          time.Time
	leases       []lease.Lease
	waiters      []waitqueue.Waiter // in the order in which they are served
	nodes        []operator.NodeRow
	closed       []lease.Record
	closures     []operator.Closure // of the first of closed
	reservations []reservation.Reservation
	calls        []lease.Evidence
	keys         []idempotency.Record
	pending      []lease.PendingForce
	faults       []operator.DeviceFault
	usual        map[scope.Scope]coordinator.Usual

	sessions map[string]lease.Session // of nodes, by id
	// newForecastInput reads no store.
	newForecastInput func(lease.Record, *operator.Closure) forecast.Input
}

func readerOfAllTenants() access.Operator {
	return access.Operator{Roles: []access.Role{access.Read}, Tenants: []string{access.AllTenants}}
}

func (w *Watcher) readRecords(ctx context.Context) (*records, error) {
	r := &records{newForecastInput: w.coordinator.NewForecastInput}
	s := w.store
	var errs [10]error
	r.leases, errs[0] = s.Leases(ctx, store.LeaseFilter{})
	if errs[0] != nil { // the other reads would wait for the unreachable store too
		return nil, fmt.Errorf("read the overview: %w", errs[0])
	}
	r.waiters, errs[1] = s.Waiters(ctx, store.WaiterFilter{})
	r.reservations, errs[2] = s.ListReservations(ctx, store.ReservationFilter{})
	r.calls, errs[3] = s.OpenEffects(ctx)
	keys, err := w.coordinator.Keys(ctx, readerOfAllTenants(), operator.KeyQuery{State: idempotency.Unknown, Page: page.Request{Limit: coordinator.MaxRows}})
	r.keys, errs[4] = keys.Rows, err
	errs[5] = errors.Join(w.readClosedScopes(ctx, r), w.readUsualDurations(ctx, r))
	r.pending, errs[6] = w.coordinator.PendingForceReleases(ctx, readerOfAllTenants(), "")
	r.faults, errs[7] = w.coordinator.ListDeviceFaults(ctx)
	r.nodes, errs[8] = w.coordinator.Fleet(ctx, readerOfAllTenants()) // last, so that no renewal looks older than it is
	r.sessions = indexSessions(r.nodes)
	errs[9] = w.readEndedSessions(ctx, r)
	facts := w.coordinator.Facts()
	r.now = facts.Now
	for i, stored := range r.reservations {
		r.reservations[i] = facts.InEffect(stored)
	}
	if err := errors.Join(errs[:]...); err != nil {
		return nil, fmt.Errorf("read the overview: %w", err)
	}
	return r, nil
}

func indexSessions(nodes []operator.NodeRow) map[string]lease.Session {
	sessions := make(map[string]lease.Session, len(nodes))
	for _, n := range nodes {
		sessions[n.Session.ID] = n.Session
	}
	return sessions
}

// maxEndedSessions limits the reads of readEndedSessions. The holders of further sessions get no forecast in a list.
const maxEndedSessions = 20

// readEndedSessions adds the sessions that have ended and still have a lease, such as that of a revoked node.
func (w *Watcher) readEndedSessions(ctx context.Context, r *records) error {
	reads := 0
	for _, l := range r.leases {
		_, isKnown := r.sessions[l.Session]
		if isKnown || l.Session == "" || reads == maxEndedSessions {
			continue
		}
		view, err := w.store.Scope(ctx, l.Scope)
		if err != nil {
			return err
		}
		maps.Copy(r.sessions, view.Sessions)
		reads++
	}
	return nil
}

// readClosedScopes describes those closed scopes first that are waited for, or that a lease has closed.
func (w *Watcher) readClosedScopes(ctx context.Context, r *records) (err error) {
	if r.closed, err = w.store.Closed(ctx, math.MaxInt32); err != nil {
		return err
	}
	urgent := map[scope.Scope]int{}
	for _, e := range r.calls {
		urgent[e.Effect.Scope] = 1
	}
	urgency := func(rec lease.Record) int {
		if !rec.Forgotten {
			return rec.Queued + 1
		}
		return rec.Queued + urgent[rec.Scope]
	}
	slices.SortStableFunc(r.closed, func(a, b lease.Record) int { return cmp.Compare(urgency(b), urgency(a)) })
	r.closures, err = w.coordinator.Closures(ctx, r.closed[:min(len(r.closed), MaxClosures)])
	if err != nil {
		return err
	}
	return w.coordinator.AddWaitersByLabel(ctx, r.closures)
}

// readUsualDurations reads the usual durations that tell which leases are overdue: those that are waited
// for first.
func (w *Watcher) readUsualDurations(ctx context.Context, r *records) (err error) {
	waitedFor := map[scope.Scope]bool{}
	for _, waiter := range r.waiters {
		for _, a := range waiter.ScopeRequests {
			waitedFor[a.Scope] = true
		}
	}
	var first, then []*lease.Lease
	now := w.coordinator.StoreNow()
	for i := range r.leases {
		if l := &r.leases[i]; waitedFor[l.Scope] {
			first = append(first, l)
		} else if now.Sub(l.AcquiredAt) >= coordinator.OverdueFrom {
			then = append(then, l)
		}
	}
	w.usual.evictEndedLeases(r.leases)
	r.usual, err = w.usual.getOrLoad(ctx, w.store, append(first, then...), maxNewUsual)
	return err
}
