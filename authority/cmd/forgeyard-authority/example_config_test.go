package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// The example is checked as users would check it, with files at its paths.
func TestTheExampleConfigurationPassesCheckConfig(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../../deploy/config/authority.yaml")
	require.NoError(t, err)
	dir := t.TempDir()
	writeKeys(t, dir)
	require.Contains(t, string(text), "/etc/forgeyard/")
	path := filepath.Join(dir, "authority.yaml")
	require.NoError(t, os.WriteFile(path, bytes.ReplaceAll(text, []byte("/etc/forgeyard"), []byte(dir)), 0o600))
	var out bytes.Buffer
	require.NoError(t, run(t.Context(), []string{"check-config", "-c", path}, []string{nowhere(t)}, &out))
	require.Equal(t, validWithoutDatabase+"\n", out.String())
}
