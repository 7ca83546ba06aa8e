package memory

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/authority/store"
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
func runRead[T any](ctx context.Context, s *Store, name string, query func(*Database) T) (T, error) {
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
