package released_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/released"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

func TestAMissingHistoryIsFetchedOrNamed(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	dir := t.TempDir()
	sh := func(script string) string {
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL=/dev/null", "GIT_AUTHOR_NAME=a", "GIT_AUTHOR_EMAIL=a@example.com", "GIT_COMMITTER_NAME=a", "GIT_COMMITTER_EMAIL=a@example.com")
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return strings.TrimSpace(string(out))
	}
	commit := sh(`git init -q whole; cd whole; mkdir part; git commit -q --allow-empty -m 1; git rev-parse HEAD; git commit -q --allow-empty -m 2`)
	sh(`git clone -q --depth 1 "file://$PWD/whole" shallow; git clone -q --depth 1 "file://$PWD/whole" alone; git -C alone remote set-url origin "$PWD/gone"; mkdir archive`)
	find := func(where, commit string) error {
		return released.FindCommit(t.Context(), filepath.Join(dir, where), commit)
	}

	require.NoError(t, find("whole", commit))
	require.NoError(t, find("shallow", commit))
	for _, where := range []string{"alone", "archive", "whole/part"} {
		require.ErrorIs(t, find(where, commit), released.ErrNoHistory, where)
	}
	require.ErrorContains(t, find("alone", commit), "git fetch --unshallow")
}
