package store

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Queues has the reads of waiters outside Transact, and the one write that concerns all queues.
type Queues interface {
	// Waiters lists requests: those that wait in the order in which they are
	// served, then the others, newest first.
	Waiters(ctx context.Context, f WaiterFilter) ([]waitqueue.Waiter, error)

	// Ahead counts the waiters for s that are served before that key, up to most, and lists the
	// last limit of them, the nearest first. Parked ones block no request and do not count.
	Ahead(ctx context.Context, s scope.Scope, before waitqueue.Key, most, limit int) (int, []waitqueue.Waiter, error)

	// Ring reads the candidates for a deadlock cycle, with the leases of their operations, in one
	// snapshot.
	Ring(ctx context.Context) ([]waitqueue.Waiter, []lease.Lease, error)

	// Rouse marks every scope that has waiters as due, because their policy may have changed.
	Rouse(ctx context.Context) error
}

// WaiterFilter selects requests. Zero fields select everything that waits.
type WaiterFilter struct {
	Tenant string
	Scope  scope.Scope
	Node   string
	IDs    []string
	Scopes Selection // with Tenant and Search: one scope of the request satisfies all three
	State  waitqueue.State
	Parked bool         // only those that are parked
	Holder lease.Holder // without an id: all of its kind
	Search string       // see Search.MatchesWaiter
	FromID string       // only this id and higher ones
	Ended  bool         // also those that no longer wait
	AsOf   time.Time    // see Cursor
	After  *Cursor
	Limit  int
}

// AtOnce is the time for a scope that is due immediately. It is in the past by every clock, also by
// one that is set back afterwards.
func AtOnce() time.Time { return time.Unix(1, 0).UTC() }

// OverdueLimit is how many waiters whose wait or session has expired are loaded
// beside the first ones.
const OverdueLimit = 256

// QueueSection is the part of a scope's queue that a request is in.
type QueueSection string

// The places.
const (
	SectionNext   QueueSection = "next"   // served in queue order
	SectionParked QueueSection = "parked" // keeps its position, but is skipped until this scope unparks it
	SectionAside  QueueSection = "aside"  // skipped until another scope unparks it
	SectionPast   QueueSection = "past"   // it no longer waits
)

// SectionOf returns the part that w is in, of the queue of one of its scopes.
func SectionOf(w waitqueue.Waiter, of scope.Scope) QueueSection {
	switch {
	case w.State != waitqueue.Waiting:
		return SectionPast
	case w.Parked == "":
		return SectionNext
	case w.ParkedBy == of:
		return SectionParked
	}
	return SectionAside
}

// Stand appends a loaded waiter to the queue of a scope.
func (l *Loaded) Stand(id scope.ID, w waitqueue.Waiter, overdue bool) {
	if l.Queues == nil {
		l.Queues = map[scope.ID]Queue{}
	}
	q := l.Queues[id]
	switch {
	case overdue && (slices.Contains(q.Next, w.ID) || slices.Contains(q.Parked, w.ID)):
	case overdue:
		q.Overdue = append(q.Overdue, w.ID)
	case w.Parked != "":
		q.Parked = append(q.Parked, w.ID)
	default:
		q.Next = append(q.Next, w.ID)
	}
	l.Queues[id] = q
	l.Know(w)
}

// Know adds a waiter that was loaded.
func (l *Loaded) Know(w waitqueue.Waiter) {
	if l.Waiters == nil {
		l.Waiters = map[string]waitqueue.Waiter{}
	}
	l.Waiters[w.ID] = w
}

// Queued reports whether one of the locked scopes has waiters.
func (l *Loaded) Queued() bool {
	for _, r := range l.Scopes {
		if r.Queued > 0 {
			return true
		}
	}
	return false
}

// EncodeWaiter makes the text that stores keep of a request.
func EncodeWaiter(w waitqueue.Waiter) string {
	text, err := json.Marshal(w)
	if err != nil {
		panic("store: encode waiter: " + err.Error()) // texts, numbers and times always encode
	}
	return string(text)
}

// DecodeWaiter reverses EncodeWaiter.
func DecodeWaiter(text string) (waitqueue.Waiter, error) {
	var w waitqueue.Waiter
	if err := json.Unmarshal([]byte(text), &w); err != nil {
		return w, fmt.Errorf("stored request: %w", err)
	}
	return w, nil
}

// Tenants is the text that a request is found by, for each tenant of its scopes.
func Tenants(w waitqueue.Waiter) string {
	return "/" + strings.Join(TenantsOf(w.Scopes()), "/") + "/"
}
