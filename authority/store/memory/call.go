package memory

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/scope"
)

var errDisconnected = errors.New("the connection to the database was closed")

// call is one transaction. It holds db.mu, except in the hook, in the rules, and while it waits
// for a lock. It writes nothing before its last step, so a rollback only releases its locks.
type call struct {
	*Database
	store *Store
	name  string

	locked     []lockName
	usesScopes bool // it has the shared lock on the table of scopes
	waits      bool
	aborted    bool
}

// runTransaction executes body as one transaction. lost is the error for a lost response.
func (s *Store) runTransaction(ctx context.Context, name string, lost error, body func(*call) error) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("%w: %w", store.ErrUnavailable, err)
	}
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	c := &call{Database: s.db, store: s, name: name, aborted: s.closed}
	c.calls = append(c.calls, c)
	defer c.finish()
	if err := c.runHook(Point{Step: StepBegin}, store.ErrUnavailable); err != nil {
		return err
	}
	if err := body(c); err != nil {
		return err
	}
	c.releaseLocks()
	return c.runHook(Point{Step: StepAnswer}, lost)
}

// runWrite runs a transaction that changes records.
func (s *Store) runWrite(ctx context.Context, name string, body func(*call) error) error {
	return s.runTransaction(ctx, name, store.ErrOutcomeUnknown, body)
}

// maxAttempts bounds the tries of one transaction on conflicts.
const maxAttempts = 3

func (s *Store) runWriteWithRetries(ctx context.Context, name string, body func(*call) error) error {
	for attempt := 1; ; attempt++ {
		if err := s.runWrite(ctx, name, body); attempt == maxAttempts || !errors.Is(err, store.ErrConflict) {
			return err
		}
		ctx = context.WithoutCancel(ctx)
	}
}

// runRead runs query on one snapshot of what was committed.
func (s *Store) runRead[T any](ctx context.Context, name string, query func(*Database) T) (T, error) {
	var out T
	err := s.runTransaction(ctx, name, store.ErrUnavailable, func(c *call) error {
		out = query(c.Database)
		return nil
	})
	return zeroOnError(out, err)
}

func zeroOnError[T any](result T, err error) (T, error) {
	if err != nil {
		var zero T
		return zero, err
	}
	return result, nil
}

// runHook calls the hook. It wraps a failure in class.
func (c *call) runHook(p Point, class error) error {
	var err error
	if hook := c.store.opts.Hook; hook != nil && !c.aborted {
		p.Call = c.name
		c.runUnlocked(func() { err = hook(p) })
	}
	if err == nil && c.aborted {
		err = errDisconnected
	}
	if err != nil {
		return fmt.Errorf("%w: %w", class, err)
	}
	return nil
}

// runUnlocked runs f without db.mu, so that other calls may run meanwhile.
func (c *call) runUnlocked(f func()) {
	c.mu.Unlock()
	defer c.mu.Lock()
	f()
}

// abort rolls the call back from outside. The call notices at its next step.
func (c *call) abort() {
	c.aborted = true
	c.releaseLocks()
}

func (c *call) finish() {
	c.releaseLocks()
	c.calls = slices.DeleteFunc(c.calls, func(other *call) bool { return other == c })
}

// lockKind is what a lock protects. Calls take locks in this order, so there is no deadlock.
type lockKind int

const (
	lockCommand lockKind = iota
	lockAllScopes
	lockRoster
	lockScope
	lockKey
	lockSession
	lockFreeze
	lockReplica
)

// lockName names a row, which need not exist.
type lockName struct {
	kind lockKind
	key  string
}

// Waiting counts the calls that wait for a lock.
func (db *Database) Waiting() int {
	db.mu.Lock()
	defer db.mu.Unlock()
	return len(filterRows(db.calls, func(c *call) bool { return c.waits }))
}

// lockRows takes row locks, one after the other. It sorts keys in place.
func (c *call) lockRows(kind lockKind, keys ...string) error {
	slices.Sort(keys)
	for _, key := range keys {
		name := lockName{kind, key}
		if err := c.awaitLockFree(name); err != nil {
			return err
		}
		c.locks[name], c.locked = c, append(c.locked, name)
	}
	return nil
}

// isLockFree reports whether no other call has the lock.
func (c *call) isLockFree(name lockName) bool {
	owner := c.locks[name]
	return owner == nil || owner == c
}

func (c *call) awaitLockFree(name lockName) error {
	if c.isLockFree(name) {
		return nil
	}
	return c.awaitCondition(func() bool { return c.isLockFree(name) })
}

// lockScopes locks scopes by id. Even without any, it waits for a raise of the generation.
func (c *call) lockScopes(ids []scope.ID) error {
	if err := c.awaitLockFree(lockName{kind: lockAllScopes}); err != nil {
		return err
	}
	c.usesScopes = true
	return c.lockRows(lockScope, mapSlice(ids, func(id scope.ID) string { return string(id[:]) })...)
}

// lockEveryScope waits for all transactions that use scopes, and keeps new ones out (FC-94).
func (c *call) lockEveryScope() error {
	if err := c.lockRows(lockAllScopes, ""); err != nil {
		return err
	}
	return c.awaitCondition(func() bool { return !slices.ContainsFunc(c.calls, func(other *call) bool { return other.usesScopes }) })
}

// awaitCondition returns nil when ready is true.
func (c *call) awaitCondition(ready func() bool) error {
	if ready() {
		return nil
	}
	c.waits = true
	for c.store.opts.Hook == nil && !c.aborted && !ready() {
		c.unlocked.Wait()
	}
	err := c.runHook(Point{
		Step: StepWait,
		Ready: func() bool {
			c.mu.Lock()
			defer c.mu.Unlock()
			return c.aborted || ready()
		},
	}, store.ErrUnavailable)
	c.waits = false
	if err == nil && !ready() {
		return fmt.Errorf("%w: lock timeout", store.ErrConflict)
	}
	return err
}

// releaseLocks releases all locks of the call.
func (c *call) releaseLocks() {
	for _, name := range c.locked {
		delete(c.locks, name)
	}
	c.locked, c.usesScopes = nil, false
	c.unlocked.Broadcast()
}
