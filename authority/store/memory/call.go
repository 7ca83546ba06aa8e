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
	from *Store
	name string

	locked     []lockName
	usesScopes bool // it has the shared lock on the table of scopes
	waits      bool
	aborted    bool
}

// run executes body as one transaction. lost is the error for an answer that does not arrive.
func (s *Store) run(ctx context.Context, name string, lost error, body func(*call) error) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("%w: %w", store.ErrUnavailable, err)
	}
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	c := &call{Database: s.db, from: s, name: name, aborted: s.closed}
	c.calls = append(c.calls, c)
	defer c.end()
	if err := c.pass(Point{Step: StepBegin}, store.ErrUnavailable); err != nil {
		return err
	}
	if err := body(c); err != nil {
		return err
	}
	c.unlock()
	return c.pass(Point{Step: StepAnswer}, lost)
}

// write runs a transaction that changes records.
func (s *Store) write(ctx context.Context, name string, body func(*call) error) error {
	return s.run(ctx, name, store.ErrOutcomeUnknown, body)
}

// attempts bounds the tries of one transaction on conflicts.
const attempts = 3

// writeRetrying is write, and tries again after a conflict.
func (s *Store) writeRetrying(ctx context.Context, name string, body func(*call) error) error {
	for attempt := 1; ; attempt++ {
		if err := s.write(ctx, name, body); attempt == attempts || !errors.Is(err, store.ErrConflict) {
			return err
		}
		ctx = context.WithoutCancel(ctx)
	}
}

// read runs query on one snapshot of what was committed.
func read[T any](ctx context.Context, s *Store, name string, query func(*Database) T) (T, error) {
	var out T
	err := s.run(ctx, name, store.ErrUnavailable, func(c *call) error {
		out = query(c.Database)
		return nil
	})
	return answer(out, err)
}

// answer hides the result of a call that has failed.
func answer[T any](result T, err error) (T, error) {
	if err != nil {
		var zero T
		return zero, err
	}
	return result, nil
}

// pass calls the hook. It wraps a failure in class.
func (c *call) pass(p Point, class error) error {
	var err error
	if hook := c.from.opts.Hook; hook != nil && !c.aborted {
		p.Call = c.name
		c.aside(func() { err = hook(p) })
	}
	if err == nil && c.aborted {
		err = errDisconnected
	}
	if err != nil {
		return fmt.Errorf("%w: %w", class, err)
	}
	return nil
}

// aside runs f while other calls may run.
func (c *call) aside(f func()) {
	c.mu.Unlock()
	defer c.mu.Lock()
	f()
}

// abort rolls the call back from outside. The call notices at its next step.
func (c *call) abort() {
	c.aborted = true
	c.unlock()
}

func (c *call) end() {
	c.unlock()
	c.calls = slices.DeleteFunc(c.calls, func(other *call) bool { return other == c })
}
