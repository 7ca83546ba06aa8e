package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// MaxHistoryRows is how many leases and how many requests from before a time ScopeAt reads.
const MaxHistoryRows = 1000

// earlierLeases is how many leases that had ended ScopeAt returns.
const earlierLeases = 10

// PastScope is the holders and the queue of a scope at one time. The records are as they are now, so they
// also say how each lease and each wait has ended.
type PastScope struct {
	Scope   scope.Scope
	At      time.Time
	Holders []lease.Lease      // the oldest first
	Queue   []waitqueue.Waiter // in the order of their last priorities
	Earlier []lease.Lease      // the latest ones that had ended, the newest first
	Next    *lease.Lease       // the first one that was granted later

	// A holder or a request that began before MaxHistoryRows later ones may be missing.
	HoldersPartial, QueuePartial bool
}

// ScopeAt reads a scope as it was at a time within the retention. Its cost does not grow with the past of
// the scope, apart from a binary search.
func (c *Coordinator) ScopeAt(ctx context.Context, p access.Operator, text string, at time.Time) (PastScope, error) {
	view, err := c.loadReadableScope(ctx, p, text)
	if err != nil {
		return PastScope{}, err
	}
	const estimateError = time.Second // of StoreNow
	if now := c.StoreNow(); at.After(now.Add(estimateError)) || at.Before(now.Add(-c.cfg.Retention.Ended)) {
		return PastScope{}, &input.Error{
			Field: "at",
			Value: formatTime(at),
			Problem: fmt.Sprintf("must be between %s and now, because retention.ended is %s",
				formatTime(now.Add(-c.cfg.Retention.Ended)), timetext.Short(c.cfg.Retention.Ended)),
		}
	}
	out := PastScope{Scope: view.Record.Scope, At: at}
	if err := c.addLeasesAt(ctx, ViewOf(p), view, &out); err != nil {
		return PastScope{}, fmt.Errorf("read the leases of %s: %w", out.Scope, err)
	}
	if err := c.addQueueAt(ctx, ViewOf(p), &out); err != nil {
		return PastScope{}, fmt.Errorf("read the requests for %s: %w", out.Scope, err)
	}
	return out, nil
}

// listLeasesUpTo returns the leases of a scope with at most this epoch, the highest first.
func (c *Coordinator) listLeasesUpTo(ctx context.Context, s scope.Scope, last epoch.Epoch, limit int) ([]lease.Lease, error) {
	return c.cfg.Store.Leases(ctx, store.LeaseFilter{Scope: s, Ended: true, After: &store.Cursor{Epoch: last + 1}, Limit: limit})
}

// findFirstLeaseAfter searches the epochs, because they rise with time and the store has an index of them.
// It returns nil if no lease was granted after at.
func (c *Coordinator) findFirstLeaseAfter(ctx context.Context, rec lease.Record, at time.Time) (first *lease.Lease, _ error) {
	for low, high := epoch.Epoch(1), rec.Epoch; low <= high; {
		middle := low + (high-low)/2
		found, err := c.listLeasesUpTo(ctx, rec.Scope, middle, 1)
		if err != nil {
			return nil, err
		}
		if len(found) > 0 && found[0].AcquiredAt.After(at) {
			first, high = &found[0], found[0].Epoch-1
		} else {
			low = middle + 1
		}
	}
	return first, nil
}

// findLastEpochBefore returns the highest epoch that was granted before next. A converted use has a lower
// one than the delegation before it.
func (c *Coordinator) findLastEpochBefore(ctx context.Context, next lease.Lease) (epoch.Epoch, error) {
	if !c.cfg.Policies.HasDelegated() {
		return next.Epoch - 1, nil
	}
	above, err := c.listLeasesUpTo(ctx, next.Scope, next.Epoch+lease.MaxDelegatedUses, lease.MaxDelegatedUses)
	if at := slices.IndexFunc(above, func(d lease.Lease) bool { return d.Delegates(next.Epoch) }); at >= 0 {
		return above[at].Epoch, nil
	}
	return next.Epoch - 1, err
}

func (c *Coordinator) addLeasesAt(ctx context.Context, v View, now store.ScopeView, out *PastScope) (err error) {
	if out.Next, err = c.findFirstLeaseAfter(ctx, now.Record, out.At); err != nil {
		return err
	}
	last := now.Record.Epoch
	if out.Next != nil {
		if last, err = c.findLastEpochBefore(ctx, *out.Next); err != nil {
			return err
		}
		*out.Next = v.Lease(*out.Next)
	}
	found, err := c.listLeasesUpTo(ctx, out.Scope, last, MaxHistoryRows)
	if len(found) == MaxHistoryRows {
		oldest := found[len(found)-1].Epoch
		out.HoldersPartial = !slices.ContainsFunc(found, func(l lease.Lease) bool { return l.Exclusive })
		found = append(found, slices.DeleteFunc(now.Leases, func(l lease.Lease) bool { return l.Epoch >= oldest })...)
	}
	for _, l := range found {
		if l.AcquiredAt.After(out.At) {
			continue
		}
		if l.State != lease.Ended || l.EndedAt.After(out.At) {
			out.Holders = append(out.Holders, v.Lease(l))
		} else if len(out.Earlier) < earlierLeases {
			out.Earlier = append(out.Earlier, v.Lease(l))
		}
	}
	slices.SortFunc(out.Holders, func(a, b lease.Lease) int { return a.AcquiredAt.Compare(b.AcquiredAt) })
	return err
}

func (c *Coordinator) addQueueAt(ctx context.Context, v View, out *PastScope) error {
	waiting, err := c.cfg.Store.Waiters(ctx, store.WaiterFilter{Scope: out.Scope, Limit: MaxHistoryRows})
	if err != nil {
		return err
	}
	ended, err := c.listEndedRequestsBefore(ctx, out.Scope, out.At)
	out.QueuePartial = len(waiting) == MaxHistoryRows || len(ended) == MaxHistoryRows
	for _, w := range slices.Concat(ended, waiting) {
		listed := slices.ContainsFunc(out.Queue, func(o waitqueue.Waiter) bool { return o.ID == w.ID }) // it has ended between the reads
		if !listed && coordinator.WasQueuedAt(w, out.At) && !w.EndedAt.Equal(out.At) {                  // at its grant it is a holder
			out.Queue = append(out.Queue, v.QueuedRequest(w).Waiter)
		}
	}
	slices.SortFunc(out.Queue, compareQueueOrder)
	return err
}

// listEndedRequestsBefore finds requests by their ids, which begin with the time of their node. It allows
// for a clock that is far ahead, unless the requests of those minutes would use up half of the rows.
func (c *Coordinator) listEndedRequestsBefore(ctx context.Context, s scope.Scope, at time.Time) (found []waitqueue.Waiter, err error) {
	for _, clockError := range []time.Duration{10 * time.Minute, time.Second} {
		var before ulid.ULID
		if err := before.SetTime(ulid.Timestamp(at.Add(clockError))); err != nil {
			return nil, err
		}
		found, err = c.cfg.Store.Waiters(ctx, store.WaiterFilter{Scope: s, Ended: true, After: &store.Cursor{Ended: true, ID: before.String()}, Limit: MaxHistoryRows})
		if len(found) < MaxHistoryRows || !found[MaxHistoryRows/2].EnqueuedAt.After(at) {
			break
		}
	}
	return found, err
}

// PolicyQuery is a request for which a user wants to see the decision.
type PolicyQuery struct {
	Scopes    []string
	Operation lease.Operation
	Mode      lease.Mode
	Priority  int
}

// PreviewPolicy decides what the request would get, and why, and asks for nothing. The
// scopes need not have been used.
func (c *Coordinator) PreviewPolicy(_ context.Context, p access.Operator, r PolicyQuery) (policy.Resolution, error) {
	if err := checkReadRole(p); err != nil {
		return policy.Resolution{}, err
	}
	if err := input.CheckOptionalName("operation", string(r.Operation)); err != nil {
		return policy.Resolution{}, err
	}
	wanted := policy.Request{Operation: r.Operation, Mode: r.Mode, Priority: r.Priority}
	for i, text := range r.Scopes {
		s, err := input.ParseScope(fmt.Sprintf("scopes[%d]", i), text)
		if err != nil {
			return policy.Resolution{}, err
		}
		if !p.Reads(s) {
			return policy.Resolution{}, fmt.Errorf("scope %s: %w: you cannot see it", s, coordinator.ErrNotFound)
		}
		if err := c.core.CheckOwnedHere(s); err != nil {
			return policy.Resolution{}, err
		}
		wanted.ScopeRequests = append(wanted.ScopeRequests, policy.ScopeRequest{Scope: s})
	}
	found, err := policy.Resolve(c.cfg.Policies.Find, wanted)
	for i, d := range found.Scopes {
		found.Scopes[i].SetValues = c.cfg.Policies.Find(d.Scope).ListSetValues()
	}
	mayRead := func(entry string) bool { return p.MayOn(access.Read, entry) == nil }
	for _, a := range wanted.ScopeRequests {
		err = cmp.Or(err, c.core.CheckScopeListed(a.Scope, mayRead))
		err = cmp.Or(err, c.core.Inventory().CheckName(a.Scope, c.cfg.Policies.Find(a.Scope).Policy, p.Reads))
	}
	return found, translatePolicyError(err)
}

// translatePolicyError turns the rejection by a policy into an error of the input.
func translatePolicyError(err error) error {
	if invalid, ok := errors.AsType[*policy.InvalidError](err); ok {
		return &input.Error{Field: invalid.Field, Value: input.Clip(invalid.Value), Problem: invalid.Allowed}
	}
	return err
}
