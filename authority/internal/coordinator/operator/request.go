package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/refusals"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/refusal"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// RequestState says what an id stands for.
type RequestState string

// The states.
const (
	RequestRefused   RequestState = "refused"
	RequestCancelled RequestState = "cancelled" // its job stopped waiting, or its node was lost
	RequestWaiting   RequestState = "waiting"
	RequestGranted   RequestState = "granted"
	RequestLease     RequestState = "lease" // the id is that of a lease
)

// Request is what has become of one request, as far as a user may see it.
type Request struct {
	State RequestState
	// Record has the job and its scopes in every state. Scope and Queued are set for a request
	// that has ended without a grant. At is zero while it waits, and Reason and Detail then say why
	// it is parked.
	refusal.Record
	Hidden    int  // scopes that are missing from Scopes, because the user does not read them
	Pictured  bool // Picture says what it waits or waited for
	Position  int  // while it waits; 1 is next
	WaitUntil time.Time
	Leases    []lease.Lease // of a granted request, or the one with the id

	// Forecast is nil unless it waits. It is about the scopes that the user reads.
	Forecast *JobForecast

	waiter waitqueue.Waiter // while it waits
}

// refusalStoreDelay is the age up to which another replica may not have stored a refusal yet.
const refusalStoreDelay = 5 * time.Second

// ExplainRequest says what has become of the request or the lease with an id.
func (c *Coordinator) ExplainRequest(ctx context.Context, p access.Operator, id string) (Request, error) {
	r, err := c.readRequest(ctx, p, id)
	if err != nil {
		return Request{}, err
	}
	r.Forecast, err = c.forecastRequest(ctx, r, r.Scopes)
	return r, err
}

// forecastRequest takes those scopes of r that the reader may see. It returns nil unless r waits for one of them.
func (c *Coordinator) forecastRequest(ctx context.Context, r Request, scopes []scope.Scope) (*JobForecast, error) {
	if r.State != RequestWaiting || len(scopes) == 0 {
		return nil, nil
	}
	return c.forecastJob(ctx, r.waiter, scopes, maxForecastJobs)
}

func (c *Coordinator) readRequest(ctx context.Context, p access.Operator, id string) (Request, error) {
	if err := checkReadRole(p); err != nil {
		return Request{}, err
	}
	id = strings.ToUpper(id)
	if err := input.CheckULID("id", id); err != nil {
		return Request{}, err
	}
	r, err := c.findRequest(ctx, id)
	if err == nil && c.mayRefusalBePending(id, r) {
		if err = clock.Wait(ctx, c.cfg.Clock, 2*refusals.WriteEvery); err == nil {
			r, err = c.findRequest(ctx, id)
		}
	}
	if err != nil {
		return Request{}, err
	}
	r = ViewOf(p).redactRequest(r)
	if len(r.Scopes) == 0 {
		return Request{}, fmt.Errorf("request %s: %w: no refusal, request or lease that you can see has this id. Refusals are kept for up to %d days, and the last %d of each node and scope",
			id, coordinator.ErrNotFound, refusals.Longest/(24*time.Hour), store.RefusalsOfNode)
	}
	return r, nil
}

// mayRefusalBePending reports whether another replica may be about to store the record of r.
func (c *Coordinator) mayRefusalBePending(id string, r Request) bool {
	if r.State == "" {
		r.At = ulid.Time(ulid.MustParseStrict(id).Time())
	}
	missing := r.State == "" || (!r.Pictured && r.Reason != lease.NoReason)
	return missing && c.cfg.StoreKind == "postgres" && c.cfg.Engine.StoreNow().Sub(r.At).Abs() < refusalStoreDelay
}

// findRequest returns the zero Request for an unknown id.
func (c *Coordinator) findRequest(ctx context.Context, id string) (Request, error) {
	w, err := c.findWaiter(ctx, id)
	switch {
	case err != nil:
		return Request{}, err
	case w.State == waitqueue.Waiting:
		return c.describeWaitingRequest(ctx, c.core.ExplainWait(w))
	case w.State == waitqueue.Granted:
		return c.describeGrantedRequest(ctx, w)
	}
	_ = c.core.Refusals().Flush(ctx) // the recorder tries again and logs it; older records can still be read
	rec, err := c.cfg.Store.Refusal(ctx, id)
	switch {
	case err != nil:
		return Request{}, err
	case rec != nil:
		return refusalToRequest(*rec, true), nil
	case w.State == waitqueue.Left:
		return refusalToRequest(refusal.Record{Job: refusal.Requester(w), Scopes: w.Scopes(), Scope: w.ScopeRequests[0].Scope, At: w.EndedAt, Reason: w.ShownReason(), Detail: w.Detail}, false), nil
	}
	l, err := c.cfg.Store.Lease(ctx, id)
	if l == nil {
		return Request{}, err
	}
	return Request{State: RequestLease, Job: refusal.HolderOf(*l), Scopes: []scope.Scope{l.Scope}, At: l.AcquiredAt, Leases: []lease.Lease{*l}}, nil
}

// findWaiter returns the request with an id if it has ever waited, or else the zero one.
func (c *Coordinator) findWaiter(ctx context.Context, id string) (waitqueue.Waiter, error) {
	found, err := c.cfg.Store.Waiters(ctx, store.WaiterFilter{IDs: []string{id}, Ended: true, Limit: 1})
	if len(found) == 0 {
		return waitqueue.Waiter{}, err
	}
	return found[0], err
}

func refusalToRequest(rec refusal.Record, pictured bool) Request {
	if !rec.TurnedAway() {
		return Request{State: RequestCancelled, Record: rec, Pictured: pictured}
	}
	return Request{State: RequestRefused, Record: rec, Pictured: pictured}
}

func (c *Coordinator) describeWaitingRequest(ctx context.Context, w waitqueue.Waiter) (Request, error) {
	r := Request{
		State:     RequestWaiting,
		Pictured:  true,
		WaitUntil: w.WaitUntil,
		waiter:    w,
		Job:       refusal.Requester(w),
		Scopes:    w.Scopes(),
		Scope:     w.ParkedBy,
		Reason:    w.ParkedFor,
		Detail:    strings.TrimPrefix(w.Parked, string(w.ParkedFor)+": "),
	}
	if w.AsksForDevices() && w.Parked == "" {
		r.Detail = "it needs a device with " + strings.Join(w.Selectors(), " and one with ")
	}
	var err error
	r.Picture, r.Position, err = c.core.Refusals().Draw(ctx, w, coordinator.MostAhead)
	return r, err
}

func (c *Coordinator) describeGrantedRequest(ctx context.Context, w waitqueue.Waiter) (Request, error) {
	r := Request{State: RequestGranted, Job: refusal.Requester(w), Scopes: w.Scopes(), At: w.EndedAt}
	for _, a := range w.LeaseRequests() {
		l, err := c.cfg.Store.Lease(ctx, a.Lease)
		if err != nil {
			return r, err
		}
		if l != nil {
			r.Leases = append(r.Leases, *l)
		}
	}
	return r, nil
}

// redactRequest removes what the user may not see. A detail that can be about a hidden scope is
// replaced as a whole, because it names holders and quotes users.
func (v View) redactRequest(r Request) Request {
	asked := len(r.Scopes)
	r.Scopes = slices.DeleteFunc(r.Scopes, func(s scope.Scope) bool { return !v.Reads(s) })
	r.Hidden, r.Detail = asked-len(r.Scopes), v.Text(r.Detail)
	seen := r.Picture.Only(v.Reads)
	if r.Detail != "" && (r.Hidden > 0 || r.Reason == lease.Deadlock && seen.Hides()) {
		r.Detail = "the details can concern " + HiddenScope
	}
	r.Picture = seen
	if !r.Scope.IsZero() && !v.Reads(r.Scope) {
		r.Scope, r.Queued = scope.Scope{}, 0
		if r.State == RequestWaiting {
			r.Reason = lease.NoReason
		}
	}
	r.Leases = slices.DeleteFunc(r.Leases, func(l lease.Lease) bool { return !v.Reads(l.Scope) })
	for i, l := range r.Leases {
		r.Leases[i] = v.Lease(l)
	}
	return r
}

// ExplainNodeRequest is ExplainRequest for the node that made the request. It shows other jobs only on
// scopes that the node may acquire. An unknown id and the id of another node get the same error.
func (c *Coordinator) ExplainNodeRequest(ctx context.Context, node string, tenants []string, id string) (Request, error) {
	r, err := c.readRequest(ctx, nodeAsReader(node, tenants), id)
	if errors.Is(err, coordinator.ErrNotFound) || err == nil && r.Job.Node != node {
		return Request{}, &input.Error{
			Field: "id",
			Value: id,
			Problem: "node " + node +
				" has no request or lease with this id. Run the command on the machine of the job, or as an operator (--config)",
		}
	}
	if err != nil {
		return Request{}, err
	}
	mayAcquire := func(s scope.Scope) bool { return c.cfg.NodeGrants.MayAcquire(node, s) == nil }
	r.Picture = r.Picture.Only(mayAcquire)
	if !mayAcquire(r.Scope) {
		r.Queued = 0
	}
	if r.Reason == lease.Deadlock && r.Picture.Hides() {
		r.Detail = "the details can concern " + HiddenScope
	}
	allowed := slices.DeleteFunc(slices.Clone(r.Scopes), func(s scope.Scope) bool { return !mayAcquire(s) })
	r.Forecast, err = c.forecastRequest(ctx, r, allowed)
	return r, err
}
