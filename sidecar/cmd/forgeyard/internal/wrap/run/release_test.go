//go:build linux

package run

import (
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

func TestReleaseHold_ReachesTheSidecarAfterALateSignal(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, sidecartest.Options{Budget: sidecartest.Lasting()})
	c, err := client.Dial(s.Socket)
	require.NoError(t, err)
	defer c.Close()
	prod, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	h, err := c.Acquire(t.Context(), prod)
	require.NoError(t, err)

	r := &scopeRun{app: &cli.App{}, clock: clocktest.New(time.Now())}
	r.app.Err = t.Output()
	signals := make(chan os.Signal, 1)
	signals <- syscall.SIGTERM
	r.releaseHold(t.Context(), h, signals)

	require.NoError(t, r.releaseErr)
	require.Equal(t, lease.Released, (<-s.Authority.Releases()).Why)
}
