package operator_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/transport/identity"
	"github.com/forgeyard/concurrency/sidecar/client/operator"
)

func TestThePathsOfASiteCountFromItsFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	first, west := filepath.Join(dir, "operator.yaml"), filepath.Join(dir, "west")
	require.NoError(t, os.Mkdir(west, 0o700))
	ca, err := identity.NewCA(time.Now(), identity.DefaultTrustDomain)
	require.NoError(t, err)
	require.NoError(t, ca.Save(west))
	require.NoError(t, os.WriteFile(first, []byte("token_file: admin.token\nsites: {west: west/operator.yaml, north: gone.yaml}\n"), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "admin.token"), []byte("of-east\n"), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(west, "operator.yaml"), []byte("address: localhost:7001\nca: ca.pem\ntoken_file: admin.token\nsocket: local.sock\n"), 0o600))

	site, err := operator.FindSite(first, "west")
	require.NoError(t, err)
	require.Equal(t, filepath.Join(west, "local.sock"), site.Socket)
	_, err = site.Connect()
	require.ErrorContains(t, err, filepath.Join(west, "admin.token"), "the token beside the first file is not that of west")

	_, err = operator.FindSite(first, "south")
	require.ErrorIs(t, err, operator.ErrUnknownSite)
	require.ErrorContains(t, err, first+" has north, west")
	_, err = operator.FindSite(first, "north")
	require.ErrorContains(t, err, "sites.north in "+first)
	require.NotErrorIs(t, err, operator.ErrUnknownSite)
}
