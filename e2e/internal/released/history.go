package released

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"
)

// ErrNoHistory is returned when this copy of the sources does not have the commit, and
// cannot get it.
var ErrNoHistory = errors.New("this copy of the sources lacks the commit of a release")

// FindCommit makes sure that the repository at root has the commit, and fetches it for a
// shallow clone.
func FindCommit(ctx context.Context, root, commit string) error {
	above, err := RunGit(ctx, root, "rev-parse", "--show-prefix")
	if err == nil && above != "" {
		err = errors.New("it is a part of another repository")
	}
	if err != nil {
		return fmt.Errorf("%w: no git repository (%w). Clone the repository to run this test", ErrNoHistory, err)
	}
	if _, err := RunGit(ctx, root, "cat-file", "-e", commit+"^{commit}"); err == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if _, err := RunGit(ctx, root, "fetch", "--quiet", "--depth", "1", "origin", commit); err != nil {
		return fmt.Errorf("%w: %w. Run `git fetch --unshallow` to get it", ErrNoHistory, err)
	}
	return nil
}

// RunGit returns what a git command prints.
func RunGit(ctx context.Context, dir string, args ...string) (string, error) {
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
