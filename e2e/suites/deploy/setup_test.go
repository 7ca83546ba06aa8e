package deploy_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

// runProgram runs one of the programs to its end and returns what it printed.
func runProgram(t *testing.T, env []string, program string, args ...string) (string, error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), filepath.Join(fixture.Programs(t), program), args...)
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// retryUntilSuccess tries again until it works, for a minute.
func retryUntilSuccess(t *testing.T, try func() error, log func() string) {
	t.Helper()
	var err error
	if !poll.Until(time.Minute, 50*time.Millisecond, func() bool { err = try(); return err == nil }) {
		t.Fatalf("%v\n%s", err, log())
	}
}

// filledIn replaces values of an example as an operator would. Each must be in it.
func filledIn(t *testing.T, example string, values map[string]string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../../deploy/config", example))
	require.NoError(t, err)
	out := string(text)
	for old, value := range values {
		require.Contains(t, out, old)
		out = strings.ReplaceAll(out, old, value)
	}
	return out
}
