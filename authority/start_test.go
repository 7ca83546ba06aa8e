package authority

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/store"
)

func TestAStartRetriesOnlyAfterALockTimeout(t *testing.T) {
	results := []error{store.ErrConflict, store.ErrConflict, store.ErrSchema}
	start := func(context.Context) (err error) {
		err, results = results[0], results[1:]
		return err
	}
	require.ErrorIs(t, startEngine(t.Context(), start, zap.NewNop()), store.ErrSchema)

	stopped, stop := context.WithCancel(t.Context())
	stop()
	results = []error{store.ErrConflict, nil}
	require.ErrorIs(t, startEngine(stopped, start, zap.NewNop()), store.ErrConflict)
}
