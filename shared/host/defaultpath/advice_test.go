package defaultpath_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

func TestNoSidecarNamesTheCommandThatStartsOne(t *testing.T) {
	t.Parallel()
	text := defaultpath.NoSidecar("/nowhere/s", fs.ErrNotExist)
	require.Contains(t, text, fs.ErrNotExist.Error()+". Start one with `forgeyard dev`")
}

// A file of another user is needed, which only root can make.
func TestAForeignFileIsSaidToBeOfItsUser(t *testing.T) {
	t.Parallel()
	exectest.NeedRoot(t, "to make a file of another user")
	dir := t.TempDir()
	foreign, link := filepath.Join(dir, "foreign"), filepath.Join(dir, "link")
	require.NoError(t, os.Mkdir(foreign, 0o700))
	require.NoError(t, os.Chown(foreign, 64321, 64321)) // a number without a name
	require.NoError(t, os.Symlink("foreign/s", link))
	denied := &fs.PathError{Op: "open", Path: link, Err: fs.ErrPermission}
	require.Contains(t, defaultpath.NoSidecar(link, denied), "It belongs to user 64321, and serves no other: run this as 64321, or start a sidecar of your own with")
	require.EqualError(t, defaultpath.Foreign(denied, "wait"), denied.Error()+". It belongs to user 64321: run this as 64321, or wait")

	own := &fs.PathError{Op: "open", Path: dir, Err: fs.ErrPermission}
	require.Equal(t, error(own), defaultpath.Foreign(own, "wait"), "it is this user's")
	other := errors.New("x")
	require.Equal(t, other, defaultpath.Foreign(other, "wait"))
}

func TestADevAuthorityThatStoppedIsStartedAgain(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	p := defaultpath.Of([]string{"XDG_STATE_HOME=" + home})
	usual, other := filepath.Join(home, "forgeyard", "dev"), filepath.Join(home, "other")
	for dir, want := range map[string]string{usual: "forgeyard dev", other: "forgeyard-authority dev --data-dir " + other} {
		require.NoError(t, os.MkdirAll(dir, 0o700))
		file := filepath.Join(dir, defaultpath.OperatorFile)
		require.Empty(t, p.StartAuthority(file), "it is of no dev authority")
		require.NoError(t, os.WriteFile(filepath.Join(dir, defaultpath.AddressesFile), nil, 0o600))
		require.Equal(t, want, p.StartAuthority(file))
	}
}

func TestNoSidecar_SendsNoJobOfAnInstalledSidecarToDev(t *testing.T) {
	t.Parallel()
	for _, trace := range []string{"s", "s.error", "node.pem"} {
		dir := t.TempDir()
		socket := filepath.Join(dir, "sidecar", "s")
		require.NoError(t, os.Mkdir(filepath.Dir(socket), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "sidecar", trace), []byte("expired\x1b"), 0o600))
		for _, text := range []string{defaultpath.NoSidecar(socket, fs.ErrNotExist), defaultpath.SidecarAdvice(socket)} {
			require.NotRegexp(t, "forgeyard dev|\x1b", text)
			require.Equal(t, trace == "s.error", strings.Contains(text, "Its last start failed: expired"), text)
		}
		require.NoError(t, os.WriteFile(filepath.Join(dir, defaultpath.AddressesFile), nil, 0o600))
		require.Contains(t, defaultpath.SidecarAdvice(socket), "`forgeyard dev`")
	}
}
