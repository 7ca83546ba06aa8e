package outbox_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/transport/outbox"
)

func TestItemsLeaveInOrder(t *testing.T) {
	t.Parallel()
	const items = 10000
	b := outbox.New[int]()
	go func() {
		for i := range items {
			b.Put(i)
		}
		b.Close()
	}()
	next := 0
	for batch := b.Take(nil); len(batch) > 0; batch = b.Take(batch) {
		for _, item := range batch {
			require.Equal(t, next, item)
			next++
		}
	}
	require.Equal(t, items, next)
}

func TestCloseKeepsWhatWasPut(t *testing.T) {
	t.Parallel()
	b := outbox.New[string]()
	require.True(t, b.Put("before"))
	b.Close()
	require.False(t, b.Put("after"))
	require.Equal(t, []string{"before"}, b.Take(nil))
	require.Empty(t, b.Take(nil))
}
