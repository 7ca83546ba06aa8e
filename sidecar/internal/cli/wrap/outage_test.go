//go:build linux

package wrap

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/sidecar/client"
)

// retryWhileAway lets each attempt fail after 30 s, until the outage is over. Then it gets the result.
func retryWhileAway(t *testing.T, socket string, outage time.Duration, result error) (attempts int, err error) {
	manual := clocktest.New(time.Unix(0, 0))
	done := make(chan error)
	failed := make(chan struct{})
	said := make(chan struct{})
	go func() {
		done <- RetryThroughOutage(t.Context(), manual, func(string, ...any) { close(said) }, socket, func(context.Context) error {
			attempts++
			if attempts == 1 {
				manual.WaitForTimers(1)
			}
			if manual.Now().Sub(time.Unix(0, 0)) >= outage {
				return result
			}
			manual.Advance(30 * time.Second)
			<-said
			failed <- struct{}{}
			return client.ErrUnreachable
		})
	}()
	for {
		select {
		case err := <-done:
			return attempts, err
		case <-failed:
			if _, err := net.Dial("unix", socket); err == nil {
				manual.WaitForTimers(1)
				manual.Advance(retryPause)
			}
		}
	}
}

func listenAsSidecar(t *testing.T) string {
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	return socket
}

func TestRetryThroughOutage_OutlastsAFailover(t *testing.T) {
	attempts, err := retryWhileAway(t, listenAsSidecar(t), 90*time.Second, nil)

	require.NoError(t, err)
	require.Equal(t, 4, attempts)
}

func TestRetryThroughOutage_EndsAtARefusal(t *testing.T) {
	refusal := errors.New("refused")

	attempts, err := retryWhileAway(t, listenAsSidecar(t), 0, refusal)

	require.ErrorIs(t, err, refusal)
	require.Equal(t, 1, attempts)
}

func TestRetryThroughOutage_GivesUpWithoutASidecar(t *testing.T) {
	attempts, err := retryWhileAway(t, "/nowhere/s", time.Hour, nil)

	require.ErrorIs(t, err, client.ErrUnreachable)
	require.Equal(t, 1, attempts)
}
