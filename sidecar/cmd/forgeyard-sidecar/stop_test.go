package main

import (
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
)

func TestRequestDrainTime_WaitsLongOnlyIfSystemdWasAsked(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "n")
	environ := []string{"NOTIFY_SOCKET=" + path}
	require.Equal(t, 25*time.Second, requestDrainTime(nil, zap.NewNop()))
	require.Equal(t, 25*time.Second, requestDrainTime(environ, zap.NewNop()), "nobody listens")

	manager, err := net.ListenPacket("unixgram", path)
	require.NoError(t, err)
	defer manager.Close()
	require.Equal(t, 10*time.Minute, requestDrainTime(environ, zap.NewNop()))
	message := make([]byte, 100)
	n, _, err := manager.ReadFrom(message)
	require.NoError(t, err)
	require.Equal(t, "EXTEND_TIMEOUT_USEC=630000000", string(message[:n]))
}
