package journal

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sort"

	bbolterrors "go.etcd.io/bbolt/errors"

	"github.com/forgeyard/concurrency/shared/effect"
)

// Counts returns the open and the unknown effects of a lease.
func (j *Journal) Counts(lease string) (open, unknown int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.index.countUnsettled(lease)
}

// WaitSettled returns when no effect of the lease is open, or with ctx's error.
func (j *Journal) WaitSettled(ctx context.Context, lease string) error {
	done := make(chan struct{})
	j.mu.Lock()
	if open, _ := j.index.countUnsettled(lease); open == 0 {
		j.mu.Unlock()
		return nil
	}
	j.index.waiters[lease] = append(j.index.waiters[lease], done)
	j.mu.Unlock()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Find returns the latest execution of a caller's key, refused attempts not
// counted. When the file cannot be read it fails the journal: nothing is begun for
// a key whose outcome may be stored.
func (j *Journal) Find(scope, provider, key string) (effect.Effect, bool) {
	k := callKey{scope, provider, key}
	j.mu.Lock()
	e, ok := j.index.get(j.index.byKey[k])
	j.mu.Unlock()
	if ok {
		return e, true
	}
	return j.failOnReadError(j.store.findByKey(k))
}

func (j *Journal) Get(id string) (effect.Effect, bool) {
	j.mu.Lock()
	e, ok := j.index.get(id)
	j.mu.Unlock()
	if ok {
		return e, true
	}
	return j.failOnReadError(j.store.getEffect(id))
}

func (j *Journal) failOnReadError(e effect.Effect, ok bool, err error) (effect.Effect, bool) {
	if err != nil && !errors.Is(err, bbolterrors.ErrDatabaseNotOpen) { // closed
		j.markFailed(err)
	}
	return e, ok && err == nil
}

// Filter selects effects; zero fields select everything.
type Filter struct {
	Scope string
	State effect.State
	Left  bool // only effects without an outcome
	Limit int
}

func (f Filter) matches(e effect.Effect) bool {
	switch {
	case f.Scope != "" && e.Scope.String() != f.Scope:
		return false
	case f.State != "" && e.State != f.State:
		return false
	}
	return !f.Left || !isSettled(e.State)
}

// jsonFragments returns the byte strings that the JSON of every matching effect contains.
func (f Filter) jsonFragments() (out [][]byte) {
	for field, value := range map[string]string{"scope": f.Scope, "state": string(f.State)} {
		if text, err := json.Marshal(value); err == nil && value != "" {
			out = append(out, fmt.Appendf(nil, "%q:%s", field, text))
		}
	}
	return out
}

// List returns effects, newest first.
func (j *Journal) List(f Filter) []effect.Effect {
	var out []effect.Effect
	live := map[string]bool{}
	j.mu.Lock()
	for id, r := range j.index.live {
		live[id] = true
		if f.matches(r.Effect) {
			out = append(out, r.Effect)
		}
	}
	j.mu.Unlock()
	if !f.Left && (f.State == "" || isSettled(f.State)) { // all others are live
		out = append(out, j.listFromStore(f, live)...)
	}
	sort.Slice(out, func(a, b int) bool { // ids of one millisecond have no order
		if !out[a].StartedAt.Equal(out[b].StartedAt) {
			return out[a].StartedAt.After(out[b].StartedAt)
		}
		return out[a].ID > out[b].ID
	})
	if f.Limit > 0 && len(out) > f.Limit {
		out = out[:f.Limit]
	}
	return out
}

// listFromStore lists the effects that are only in the store, newest first, up to the limit.
func (j *Journal) listFromStore(f Filter, live map[string]bool) (out []effect.Effect) {
	parts := f.jsonFragments()
	for from := ""; ; {
		found, next, err := j.store.listPageBefore(from, parts, f.Limit)
		if _, ok := j.failOnReadError(effect.Effect{}, true, err); !ok {
			return out
		}
		for _, e := range found {
			if !live[e.ID] && !e.IsSharedIntent && f.matches(e) {
				out = append(out, e)
			}
		}
		if next == "" || f.Limit > 0 && len(out) >= f.Limit {
			return out
		}
		from = next
	}
}

// IsSettled reports whether the journal works, and every effect in it has an outcome.
func (j *Journal) IsSettled() bool {
	return j.Err() == nil && len(j.List(Filter{Left: true, Limit: 1})) == 0
}
