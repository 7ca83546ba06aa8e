//go:build linux

package confine

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/undelivered"
)

func TestDrain_PassesOnTheDataAndTheEndOfEachConnection(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const connections = 50
	for range connections {
		job := dial(t, f.inside)
		_, err := io.WriteString(job, "reboot")
		require.NoError(t, err)
		job.Close()
	}
	require.Nil(t, f.Drain(t.Context()))
	for range connections {
		sidecar := accept(t, f.sidecar)
		require.True(t, delivery.HasPeerClosed(sidecar))
		require.EqualValues(t, len("reboot"), delivery.CountUnread(sidecar))
	}
}

func TestDrain_DoesNotWaitForAnIdleConnection(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	_, sidecar := f.connect()
	_, err := io.WriteString(sidecar, "a response that the job does not read")
	require.NoError(t, err)
	require.Nil(t, f.Drain(t.Context()))
}

func TestDrain_FailsIfTheSidecarTakesNothing(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.settleTimeout = 50 * time.Millisecond
	job, sidecar := f.connect()
	fillBuffers(t, job)
	require.Equal(t, &undelivered.Failure{Provider: "console", Cause: undelivered.Stalled}, f.Drain(t.Context()))
	f.Close()
	_, err := io.Copy(io.Discard, sidecar)
	require.ErrorIs(t, err, unix.ECONNRESET)
}

func TestDrain_WaitsWhileTheHoldIsUncertain(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.settleTimeout = time.Millisecond
	f.isUncertain.Store(true)
	job, _ := f.connect()
	fillBuffers(t, job)
	ctx, interrupt := context.WithTimeout(t.Context(), 100*f.settleTimeout)
	defer interrupt()
	require.Equal(t, &undelivered.Failure{Provider: "console", Cause: undelivered.Interrupted}, f.Drain(ctx))
}

func TestDrain_FailsIfDataHasMetAClosedAddress(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sidecar.Close()
	for _, l := range f.relay.listeners {
		l.mu.Lock() // the relay accepts only when the job has left
		job := dial(t, f.inside)
		_, err := io.WriteString(job, "reboot")
		require.NoError(t, err)
		job.Close()
		l.mu.Unlock()
	}
	require.Equal(t, &undelivered.Failure{Provider: "console", Cause: undelivered.NotPassedOn}, f.Drain(t.Context()))
}
