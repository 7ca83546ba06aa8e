package lookup

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestWithTimeout_DoesNotCountALookup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		outer, cancelOuter := WithTimeout(t.Context(), 4*time.Second)
		defer cancelOuter()
		inner, cancelInner := WithTimeout(outer, 3*time.Second)
		defer cancelInner()
		child, cancelChild := context.WithCancel(inner)
		defer cancelChild()

		<-time.After(time.Second)
		names := newFakeResolver(5*time.Second, "192.0.2.1")
		go func() { _, _ = names.cache.Addresses(child, "other.example") }() // overlapping lookups count once
		require.Equal(t, "[192.0.2.1] after 5s", names.lookUp(child))

		<-child.Done()
		require.Equal(t, 8*time.Second, time.Since(began))
		require.Equal(t, context.DeadlineExceeded, child.Err())
		require.Equal(t, context.DeadlineExceeded, context.Cause(inner))
		<-outer.Done()
		require.Equal(t, 9*time.Second, time.Since(began))
	})
}

func TestWithTimeout_EndsWithItsParentDuringALookup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		parent, cancelParent := context.WithCancel(t.Context())
		ctx, cancel := WithTimeout(parent, time.Second)
		defer cancel()
		time.AfterFunc(2*time.Second, cancelParent)
		names := newFakeResolver(5*time.Second, "192.0.2.1")
		require.Equal(t, "lookup db.example: context canceled after 2s", names.lookUp(ctx))
		require.Equal(t, context.Canceled, ctx.Err())

		require.Equal(t, "[192.0.2.1] after 3s", names.lookUp(t.Context()), "the lookup has gone on")
	})
}
