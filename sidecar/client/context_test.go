package client_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// callAll returns the error of each call that takes a context. Release is the last one.
func callAll(ctx context.Context, t *testing.T) map[string]error {
	t.Helper()
	c := dial(t, sidecartest.Start(t, slow()))
	h, err := c.Acquire(within(t), prod(t))
	require.NoError(t, err)
	errs := map[string]error{
		"Work":         h.Work(ctx, "a build"),
		"Extend":       c.Extend(ctx, h.Key(), time.Hour),
		"TakeOffline":  c.TakeOffline(ctx, h.Key(), "broken"),
		"ReportCancel": c.ReportCancel(ctx, h.Key(), time.Now()),
		"Resolve":      h.Resolve(ctx),
		"Reopen":       h.Reopen(ctx, "fine"),
		"WatchBlocked": c.WatchBlocked(ctx, nil, nil),
	}
	_, errs["Acquire"] = c.Acquire(ctx, prod(t))
	_, errs["Begin"] = c.BeginUnder(ctx, h.Key(), client.Undertaking{Provider: "git", Operation: "push"})
	_, errs["Evidence"] = c.Evidence(ctx, prod(t))
	_, errs["GiveBack"] = c.GiveBack(ctx, prod(t), "pipeline-7")
	_, errs["Settle"] = h.Settle(ctx)
	_, errs["Release"] = h.Release(ctx)
	return errs
}

func TestACancelledCallDoesNotBlameTheSidecar(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for name, err := range callAll(ctx, t) {
		require.ErrorIs(t, err, context.Canceled, name)
		require.NotErrorIs(t, err, client.ErrUnreachable, name)
	}
}

func TestACallAfterItsTimeoutReturnsTheErrorOfTheContext(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	errs := callAll(ctx, t)
	for name, err := range errs {
		require.ErrorIs(t, err, context.DeadlineExceeded, name)
	}
	require.ErrorIs(t, errs["Release"], client.ErrUnreachable)
}
