package egresstest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

// ListStatesAfterKill returns the states that the next process would find in the open journal at
// path, if this one were killed now. No commit may run meanwhile.
func ListStatesAfterKill(t testing.TB, path string) (states []effect.State) {
	t.Helper()
	copied := filepath.Join(t.TempDir(), "journal.db")
	for _, suffix := range []string{".wal", ""} {
		text, err := os.ReadFile(path + suffix)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(copied+suffix, text, 0o600))
	}
	j, err := journal.Open(journal.Config{Path: copied, Clock: clock.System(), Log: zap.NewNop()})
	require.NoError(t, err)
	defer j.Close()
	for _, e := range j.List(journal.Filter{}) {
		states = append(states, e.State)
	}
	return states
}
