package nextprocess_test

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/nextprocess"
)

func TestRemainingWait_LastsTenSecondsFromTheStop(t *testing.T) {
	t.Chdir(t.TempDir()) // its path may be too long for a socket
	stoppedAt := time.Now().Add(time.Hour).Truncate(time.Second)
	require.Zero(t, nextprocess.RemainingWait("socket", stoppedAt), "there is no socket")
	l, err := net.Listen("unix", "socket")
	require.NoError(t, err)
	defer l.Close()
	require.Zero(t, nextprocess.RemainingWait("socket", stoppedAt), "a killed sidecar leaves no mark")

	require.NoError(t, nextprocess.Announce("socket", stoppedAt))
	for since, want := range map[time.Duration]time.Duration{
		0:                10 * time.Second,
		9 * time.Second:  time.Second,
		11 * time.Second: 0,
		-time.Minute:     0,
	} {
		require.Equal(t, want, nextprocess.RemainingWait("socket", stoppedAt.Add(since)), since)
	}
}
