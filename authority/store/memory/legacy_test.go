package memory_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/authority/store/storetest"
)

func TestConformance_AcceptsAStoreThatKnowsNoMarks(t *testing.T) {
	storetest.Run(t, func(testing.TB) storetest.DB {
		return recordsWithoutMarks{records{memory.New(memory.Config{Now: time.Now})}}
	})
}

type recordsWithoutMarks struct{ records }

func (r recordsWithoutMarks) Open(t testing.TB) store.Store {
	return storeWithoutMarks{r.records.Open(t).(*memory.Store)}
}

// storeWithoutMarks persists what a store does that was written for release 0.3.
type storeWithoutMarks struct{ *memory.Store }

func (s storeWithoutMarks) Transact(ctx context.Context, b store.Batch, decide func(store.Loaded) (store.Changes, error)) error {
	_, err := s.TransactCounted(ctx, b, decide)
	return err
}

func (s storeWithoutMarks) TransactCounted(ctx context.Context, b store.Batch, decide func(store.Loaded) (store.Changes, error)) (int64, error) {
	return s.Store.TransactCounted(ctx, b, func(l store.Loaded) (store.Changes, error) { return dropMarks(decide(l)) })
}

func (s storeWithoutMarks) Enlist(ctx context.Context, inc store.Incarnation) (store.Standing, error) {
	if forget := inc.Forget; forget != nil {
		inc.Forget = func(l store.Loaded, why string) (store.Changes, error) { return dropMarks(forget(l, why)) }
	}
	return s.Store.Enlist(ctx, inc)
}

func dropMarks(c store.Changes, err error) (store.Changes, error) {
	c.Leases = slices.Clone(c.Leases)
	for i := range c.Leases {
		c.Leases[i].Marks = nil
	}
	return c, err
}
