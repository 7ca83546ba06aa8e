package sdnotify_test

import (
	"crypto/rand"
	"net"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/host/sdnotify"
)

func TestReadyReachesTheServiceManager(t *testing.T) {
	t.Parallel()
	require.NoError(t, sdnotify.Send(nil, sdnotify.Ready))
	require.NoError(t, sdnotify.Send([]string{"NOTIFY_SOCKET="}, sdnotify.Ready))
	for _, address := range []string{filepath.Join(t.TempDir(), "n"), "@forgeyard-test-" + rand.Text()} {
		environ := []string{"NOTIFY_SOCKET=" + address}
		manager, err := net.ListenPacket("unixgram", address)
		require.NoError(t, err)
		require.NoError(t, sdnotify.Send(environ, sdnotify.Ready))
		message := make([]byte, 100)
		n, _, err := manager.ReadFrom(message)
		require.NoError(t, err)
		require.Equal(t, "READY=1", string(message[:n]))
		require.NoError(t, manager.Close())
		require.ErrorContains(t, sdnotify.Send(environ, sdnotify.Ready), address)
	}
}
