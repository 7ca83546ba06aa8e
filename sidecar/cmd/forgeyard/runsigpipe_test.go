package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

func TestSIGPIPE_IsAFailureUnlessTheOutputHasLostItsReader(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, around, script string
		isKill               bool
	}{
		{"a pipe of the script", `"$@"`, `set -o pipefail; yes | head -1`, false},
		{"the standard output of the run", `"$@" | head -1`, `yes`, true},
		{"the standard error of the run", `"$@" 2>&1 >/dev/null | head -1`, `yes >&2`, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s := sidecartest.Start(t, neverBlocked())
			p := startRunBy(t, []string{"sh", "-c", tt.around, "sh"}, s.Socket, nil, "bash", "-c", tt.script)
			p.end()
			receipt := released(t, s)
			require.Equal(t, 141, receipt.Result.ExitCode, p.stderr())
			require.Equal(t, tt.isKill, receipt.Interrupted, p.stderr())
			require.Equal(t, tt.isKill, receipt.Unknown > 0, p.stderr())
		})
	}
}
