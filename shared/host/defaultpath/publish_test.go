package defaultpath_test

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/host/defaultpath"
)

// user is somebody with directories of his own.
type user struct {
	defaultpath.Paths
	found string // where the others look for his sidecar
}

func newUser(t *testing.T) user {
	t.Helper()
	dir := t.TempDir()
	return user{defaultpath.Of([]string{"HOME=" + dir, "XDG_RUNTIME_DIR=" + dir}), filepath.Join(dir, "forgeyard", "sidecar.sock")}
}

// serve is a sidecar that answers at a socket of its own.
func serve(t *testing.T) (socket string, stop func()) {
	t.Helper()
	socket = filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	return socket, func() { l.Close() }
}

func TestWhatIsPublishedIsFound(t *testing.T) {
	t.Parallel()
	u := newUser(t)
	socket, _ := serve(t)
	withdraw, err := u.Publish(socket)
	require.NoError(t, err)
	again, err := u.Publish(socket) // as after a kill
	require.NoError(t, err)
	conn, err := net.Dial("unix", u.found)
	require.NoError(t, err)
	conn.Close()
	require.NoError(t, withdraw())
	require.NoFileExists(t, u.found)
	require.NoError(t, again())
}

// A terminal of su, cron or `docker exec` has no runtime directory.
func TestWhatIsPublishedIsFoundFromEveryTerminal(t *testing.T) {
	t.Parallel()
	home, runtime := t.TempDir(), t.TempDir()
	desktop, su := defaultpath.Of([]string{"HOME=" + home, "XDG_RUNTIME_DIR=" + runtime}), defaultpath.Of([]string{"HOME=" + home})
	if defaultpath.Of(nil).Socket("") != "" {
		t.Skip("this machine has a sidecar of its own, which is found first")
	}
	socket, _ := serve(t)
	for _, started := range []defaultpath.Paths{desktop, su} {
		withdraw, err := started.Publish(socket)
		require.NoError(t, err)
		for _, terminal := range []defaultpath.Paths{desktop, su} {
			there, err := os.Readlink(terminal.Socket(""))
			require.NoError(t, err)
			require.Equal(t, socket, there)
		}
		require.NoError(t, withdraw())
		require.Empty(t, desktop.Socket(""))
		require.Empty(t, su.Socket(""))
	}
}

func TestPublishLeavesWhatBelongsToAnother(t *testing.T) {
	t.Parallel()
	u := newUser(t)
	first, stop := serve(t)
	second, _ := serve(t)
	withdraw, err := u.Publish(first)
	require.NoError(t, err)
	var taken *defaultpath.TakenError
	_, err = u.Publish(second)
	require.ErrorAs(t, err, &taken)
	require.Equal(t, u.found, taken.Path)

	stop()
	_, err = u.Publish(second)
	require.NoError(t, err, "the first one was killed")
	require.NoError(t, withdraw())
	there, err := os.Readlink(u.found)
	require.NoError(t, err)
	require.Equal(t, second, there, "the first one withdraws only itself")

	require.NoError(t, os.Remove(u.found))
	require.NoError(t, os.WriteFile(u.found, nil, 0o600))
	_, err = u.Publish(second)
	require.ErrorAs(t, err, &taken, "what is no link was not published")
}

func TestANamedSocketIsPublishedThere(t *testing.T) {
	t.Parallel()
	named := filepath.Join(t.TempDir(), "named")
	socket, _ := serve(t)
	_, err := defaultpath.Of([]string{"FORGEYARD_SOCKET=" + named}).Publish(socket)
	require.NoError(t, err)
	there, err := os.Readlink(named)
	require.NoError(t, err)
	require.Equal(t, socket, there)
	_, err = defaultpath.Of([]string{"FORGEYARD_SOCKET=" + socket}).Publish(socket)
	require.NoError(t, err, "it is there already")
}
