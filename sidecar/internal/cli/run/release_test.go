//go:build linux

package run

import (
	"context"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/localapi/redact"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

func holdProd(t *testing.T) (*sidecartest.Sidecar, *client.Hold) {
	s := sidecartest.Start(t, sidecartest.Options{Budget: sidecartest.Lasting()})
	c, err := client.Dial(s.Socket)
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	prod, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	h, err := c.Acquire(t.Context(), prod)
	require.NoError(t, err)
	return s, h
}

// releaseAfterSignal uses a releaser that has nothing but the hold, as a check and `forgeyard acquire` do.
func releaseAfterSignal(t *testing.T, h *client.Hold, c clock.Clock) error {
	signals := make(chan os.Signal, 1)
	signals <- syscall.SIGTERM
	r := &releaser{app: &cli.App{}, clock: c, hold: h, signals: signals}
	r.app.Err = t.Output()
	return r.release(t.Context(), commandEnd{}).err
}

func TestRelease_ReachesTheSidecarAfterALateSignal(t *testing.T) {
	t.Parallel()
	s, h := holdProd(t)

	require.NoError(t, releaseAfterSignal(t, h, clocktest.New(time.Now())))
	require.Equal(t, lease.Released, (<-s.Authority.Releases()).Why)
}

// A slow release asks the sidecar whether it waits for a provider, and cuts that wait after a signal.
func TestRelease_GivesUpOnASilentAuthorityAfterASignal(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	s, h := holdProd(t)
	s.Authority.SetSilent(true)

	require.ErrorIs(t, releaseAfterSignal(t, h, clock.System()), context.Canceled)
}

// The release takes the signal from the channel, so the job would otherwise start its command after a cancel.
func TestReconcileScope_ReportsASignalDuringItsRelease(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	s, h := holdProd(t)
	s.Authority.SetSilent(true)
	r := newCheckRun(invocation{app: &cli.App{}, clock: clock.System()}, redact.Process{})
	r.app.Err = t.Output()
	signals := make(chan os.Signal, 1)
	signals <- syscall.SIGTERM
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // skips the check, but not the release

	require.ErrorIs(t, r.reconcileScope(ctx, &sidecarConn{Client: h.Client()}, h, signals), errInterrupted)
}
