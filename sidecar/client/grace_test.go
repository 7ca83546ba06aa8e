package client_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

func TestGrace_OutlastsARestartOfTheSidecarInTheOutage(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, sidecartest.Options{Budget: sidecartest.LostAfter(time.Second, 0), Grace: time.Hour})
	c := dial(t, s)
	calls := map[string]func(context.Context, *client.Hold) error{
		"release": func(ctx context.Context, h *client.Hold) error {
			_, err := h.Release(ctx)
			return err
		},
		"work": func(ctx context.Context, h *client.Hold) error { return h.Work(ctx, "migration") },
		"begin": func(ctx context.Context, h *client.Hold) error {
			_, err := h.Begin(ctx, client.Undertaking{Provider: "git", Operation: "push"})
			return err
		},
		"settle": func(ctx context.Context, h *client.Hold) error {
			_, err := h.Settle(ctx)
			return err
		},
		"detach": func(ctx context.Context, h *client.Hold) error { return h.Detach(ctx, time.Hour) },
	}
	holds := map[string]*client.Hold{}
	for name := range calls {
		h, err := c.Acquire(within(t), parseScope(t, "acme/environment:"+name), client.Grace())
		require.NoError(t, err)
		holds[name] = h
	}
	s.BeginOutage()
	require.Eventually(t, func() bool { return holds["work"].Current().Deadline.Before(clock.System().Boot()) }, patience, 10*time.Millisecond)
	s.Stop()
	results := map[string]chan error{}
	for name, call := range calls {
		result := make(chan error, 1)
		results[name] = result
		go func() { result <- call(within(t), holds[name]) }()
	}
	require.Eventually(t, func() bool { return holds["release"].Context().Err() != nil }, patience, 10*time.Millisecond)
	s.Authority.SetSilent(false)
	s.Run()
	for name, result := range results {
		require.NoError(t, <-result, name)
	}
}

// The sidecar may die just after its response. The context must end at the hard deadline all the same.
func TestWork_ReturnsOnlyWhenTheGraceIsCancelled(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	o := slow()
	o.Grace = time.Hour
	s := sidecartest.Start(t, o)
	var blocksEvents atomic.Bool
	blocked, resume := make(chan struct{}), make(chan struct{})
	h, err := dial(t, s).Acquire(within(t), prod(t), client.Grace(), client.OnEvent(func(client.Event) {
		if blocksEvents.Swap(false) {
			close(blocked)
			<-resume
		}
	}))
	require.NoError(t, err)
	require.NotZero(t, h.Current().GraceUntil)
	blocksEvents.Store(true)
	<-blocked // by the event of the next heartbeat

	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	require.Error(t, h.Work(ctx, "migration"), "the client still counts on the grace")
	close(resume)
	require.NoError(t, h.Work(within(t), "migration"))
	require.Zero(t, h.Current().GraceUntil)
}
