package versions_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// errNoHistory is returned when this copy of the sources does not have the commit, and
// cannot get it.
var errNoHistory = errors.New("this copy of the sources lacks the commit of a release")

// findCommit makes sure that the repository at root has the commit, and fetches it for a
// shallow clone.
func findCommit(ctx context.Context, root, commit string) error {
	above, err := runGit(ctx, root, "rev-parse", "--show-prefix")
	if err == nil && above != "" {
		err = errors.New("it is a part of another repository")
	}
	if err != nil {
		return fmt.Errorf("%w: no git repository (%w). Clone the repository to run this test", errNoHistory, err)
	}
	if _, err := runGit(ctx, root, "cat-file", "-e", commit+"^{commit}"); err == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if _, err := runGit(ctx, root, "fetch", "--quiet", "--depth", "1", "origin", commit); err != nil {
		return fmt.Errorf("%w: %w. Run `git fetch --unshallow` to get it", errNoHistory, err)
	}
	return nil
}

// runGit returns what a git command prints.
func runGit(ctx context.Context, dir string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "git", args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "GIT_TERMINAL_PROMPT=0", "LC_ALL=C")
	var problem strings.Builder
	cmd.Stderr = &problem
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", args[0], err, strings.TrimSpace(problem.String()))
	}
	return strings.TrimSpace(string(out)), nil
}

func TestAMissingHistoryIsFetchedOrNamed(t *testing.T) {
	t.Parallel()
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
	find := func(where, commit string) error { return findCommit(t.Context(), filepath.Join(dir, where), commit) }

	require.NoError(t, find("whole", commit))
	require.NoError(t, find("shallow", commit))
	for _, where := range []string{"alone", "archive", "whole/part"} {
		require.ErrorIs(t, find(where, commit), errNoHistory, where)
	}
	require.ErrorContains(t, find("alone", commit), "git fetch --unshallow")
}
