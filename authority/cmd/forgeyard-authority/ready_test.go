package main

import (
	"context"
	"io"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestServeTellsSystemdThatItIsReady(t *testing.T) {
	t.Parallel()
	config, _ := configured(t)
	socket := filepath.Join(t.TempDir(), "n")
	systemd, err := net.ListenPacket("unixgram", socket)
	require.NoError(t, err)
	require.NoError(t, systemd.SetDeadline(time.Now().Add(time.Minute)))
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		defer systemd.Close()
		ended <- run(ctx, []string{"run", "-c", config, "--log.level", "error"}, []string{"NOTIFY_SOCKET=" + socket}, io.Discard)
	}()
	message := make([]byte, 100)
	n, _, err := systemd.ReadFrom(message)
	stop()
	require.NoError(t, <-ended)
	require.NoError(t, err)
	require.Equal(t, "READY=1", string(message[:n]))
}
