package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/archtest"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// The manual shows parts of the file; each begins with its name.
func TestTheConfigurationInTheManualPassesCheckConfig(t *testing.T) {
	t.Parallel()
	parts, err := archtest.ConfigParts("../../..", "sidecar.yaml")
	require.NoError(t, err)
	require.NotEmpty(t, parts)
	dir := t.TempDir()
	ca, err := identity.NewCA(time.Now(), identity.DefaultTrustDomain)
	require.NoError(t, err)
	require.NoError(t, ca.Save(dir))
	require.NoError(t, os.Link(filepath.Join(dir, "ca.pem"), filepath.Join(dir, "cluster-ca.pem")))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "join.token"), []byte("secret\n"), 0o600))
	for part, page := range parts {
		path := filepath.Join(dir, "sidecar.yaml")
		require.NoError(t, os.WriteFile(path, []byte(strings.ReplaceAll(completePart(part), "/etc/forgeyard", dir)), 0o600))
		var out bytes.Buffer
		require.NoError(t, runCLI(t.Context(), []string{"check-config", "-c", path}, nil, &out), "%s:\n%s", page, part)
		require.Equal(t, "OK\n", out.String())
	}
}

const (
	inEveryFile = `
node: runner-1
data_dir: /etc/forgeyard/data
`
	authorityStart = `
authority:
  join_token_file: /etc/forgeyard/join.token
`
	authorityRest = `
  addresses: [authority-1.internal:7400]
  people_address: authority-1.internal:7401
  ca_file: /etc/forgeyard/ca.pem
`
)

// completePart adds what every file needs. A part that names its authority is for the Action, which adds the token.
func completePart(part string) string {
	if !strings.Contains(part, "\nauthority:\n") {
		return part + inEveryFile + authorityStart + authorityRest
	}
	return strings.NewReplacer("\nauthority:\n", authorityStart, " ca.pem", " /etc/forgeyard/ca.pem").Replace(part) + inEveryFile
}
