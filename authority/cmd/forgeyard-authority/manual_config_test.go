package main

import (
	"bytes"
	"crypto"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/admin/setup"
	"github.com/forgeyard/concurrency/shared/guard/signed"
	"github.com/forgeyard/concurrency/shared/testkit/archtest"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// The manual shows parts of the file; each begins with its name.
func TestTheConfigurationInTheManualPassesCheckConfig(t *testing.T) {
	t.Parallel()
	parts, err := archtest.ConfigParts("../../..", "authority.yaml")
	require.NoError(t, err)
	require.NotEmpty(t, parts)
	dir := t.TempDir()
	writeKeys(t, dir)
	for part, page := range parts {
		path := filepath.Join(dir, "authority.yaml")
		require.NoError(t, os.WriteFile(path, []byte(strings.ReplaceAll(part+inEveryFile, "/etc/forgeyard", dir)), 0o600))
		var out bytes.Buffer
		require.NoError(t, run(t.Context(), []string{"check-config", "-c", path}, []string{nowhere(t)}, &out), "%s:\n%s", page, part)
		require.Contains(t, []string{"OK\n", validWithoutDatabase + "\n"}, out.String())
	}
}

const inEveryFile = `
store:
  kind: postgres
  url: postgres://forgeyard@127.0.0.1:5432/forgeyard
  memory_path: /etc/forgeyard/memory/postgres.json
listen:
  nodes: 0.0.0.0:7400
  people: 0.0.0.0:7401
tls:
  certificate: /etc/forgeyard/server.pem
  key: /etc/forgeyard/server-key.pem
  ca: /etc/forgeyard/ca.pem
  node_ca_key: /etc/forgeyard/ca-key.pem
receipt_key_file: /etc/forgeyard/receipt.key
`

// writeKeys makes the files that inEveryFile and the pages name.
func writeKeys(t *testing.T, dir string) {
	t.Helper()
	ca, err := identity.NewCA(time.Now(), identity.DefaultTrustDomain)
	require.NoError(t, err)
	require.NoError(t, ca.Save(dir))
	server, err := ca.IssueServer([]string{"localhost"}, nil, time.Now(), time.Hour)
	require.NoError(t, err)
	require.NoError(t, identity.WritePair(filepath.Join(dir, "server.pem"), filepath.Join(dir, "server-key.pem"), server.Certificate, server.PrivateKey.(crypto.Signer)))
	signing, err := signed.NewKeyFile()
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "signing.pem"), signing, 0o600))
	require.NoError(t, setup.MakeSiteKey(filepath.Join(dir, setup.SiteKeyFile), nil))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "receipt.key"), []byte(strings.Repeat("ab", 32)), 0o600))
}
