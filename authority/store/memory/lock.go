package memory

import (
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/scope"
)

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
	err := c.runHook(Point{Step: StepWait, Ready: func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.aborted || ready()
	}}, store.ErrUnavailable)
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
