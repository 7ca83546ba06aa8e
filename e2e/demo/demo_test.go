package main

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// runDemo runs the demo as `make demo` does, with TMPDIR in the test's own
// directory, and returns what it printed.
func runDemo(t *testing.T, bin string, args ...string) (string, error) {
	t.Helper()
	return programUnder(t, nil, bin, args...)
}

// programUnder puts a prefix before the command line.
func programUnder(t *testing.T, prefix []string, bin string, args ...string) (string, error) {
	t.Helper()
	line := slices.Concat(prefix, []string{filepath.Join(bin, "demo"), "-bin", bin}, args)
	cmd := exec.CommandContext(t.Context(), line[0], line[1:]...)
	tmp := shortdir.New(t)
	cmd.Env = append(os.Environ(), "TMPDIR="+tmp)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	out, err := cmd.CombinedOutput()
	left, globErr := filepath.Glob(filepath.Join(tmp, "*"))
	if err == nil {
		require.NoError(t, globErr)
		require.Empty(t, left, "files are left behind")
	}
	return string(out), err
}

func buildPrograms(t *testing.T) string {
	t.Helper()
	exectest.SkipIfShort(t)
	bin, err := cluster.Programs(t.TempDir())
	require.NoError(t, err)
	return bin
}

// checkStory returns the part with the fence.
func checkStory(t *testing.T, out string) (fenced string) {
	t.Helper()
	locked, fenced, _ := strings.Cut(out, "With the fence")
	require.Contains(t, locked, prod+" --lock-only -- ./deploy.sh")
	require.Contains(t, locked, "2 stale writes landed: prod runs v1, and v2 is deleted.")
	require.Contains(t, fenced, "fails job A with exit code 115")
	require.Contains(t, fenced, "The stale write was stopped: prod runs v2.")
	require.LessOrEqual(t, strings.Count(out, "\n"), 23, "the story and a prompt fit on one screen")
	for line := range strings.Lines(out) {
		require.LessOrEqual(t, len(line), 100, line)
	}
	return fenced
}

// A paused deployer resumes after the newer deployment. With a lock alone, its write and its delete
// land. With the fence, neither does. It also runs on a machine without user namespaces.
//
// Field case FC-60: A delayed worker overwrote a newer plan, and the clean-up then deleted the live one (the Amazon
// DynamoDB event of October 2025).
// Here: A deployer that was paused and resumes after a newer deployment can neither write nor delete.
func TestFC60_FC61_ThePausedDeployerCanNeitherWriteNorDelete(t *testing.T) {
	t.Parallel()
	out, err := runDemo(t, buildPrograms(t))
	require.NoError(t, err, out)
	fenced := checkStory(t, out)
	t.Run("the run fences the script", func(t *testing.T) {
		exectest.NeedNamespaces(t)
		flag := "( --confine)?" // an ordinary user may lack forgeyard-enter
		if os.Geteuid() == 0 {
			flag = ""
		}
		require.Regexp(t, prod+flag+` -- \./deploy\.sh`, fenced)
	})
}

func TestTheStoryUsesTheBaseURLWithoutUserNamespaces(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	// The limit belongs to the new user namespace, and not to the machine.
	const forbid = `echo 0 >/proc/sys/user/max_user_namespaces && exec setpriv --bounding-set=-sys_admin "$@"`
	out, err := programUnder(t, []string{"unshare", "--map-root-user", "sh", "-c", forbid, "sh"}, buildPrograms(t))
	require.NoError(t, err, out)
	require.Contains(t, checkStory(t, out), "The run finds no user namespaces here")
}

func TestUpLeavesAStackThatAnswersAndDownEndsIt(t *testing.T) {
	t.Parallel()
	bin, dir := buildPrograms(t), filepath.Join(shortdir.New(t), "run")
	out, err := runDemo(t, bin, "-dir", dir, "up")
	require.NoError(t, err, out)
	t.Cleanup(func() {
		cmd := exec.CommandContext(context.Background(), filepath.Join(bin, "demo"), "-dir", dir, "down")
		require.NoError(t, cmd.Run())
	})
	text, err := os.ReadFile(filepath.Join(dir, "stack.json"))
	require.NoError(t, err)
	var r running
	require.NoError(t, json.Unmarshal(text, &r))
	require.Len(t, r.PIDs, 4)

	forgeyard := func(args ...string) string {
		cmd := exec.CommandContext(t.Context(), filepath.Join(bin, "forgeyard"), args...)
		cmd.Env = append(os.Environ(), "FORGEYARD_CONFIG="+filepath.Join(dir, "authority", "operator.yaml"), "FORGEYARD_SOCKET="+filepath.Join(dir, "node-a", "local.sock"))
		var stderr bytes.Buffer
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		require.NoError(t, err, stderr.String())
		return string(out)
	}
	// Nodes that never held anything answer too: a question must not end them.
	require.NotContains(t, forgeyard("concurrency", "effects"), "did not respond")
	require.Contains(t, forgeyard("concurrency", "nodes"), "node-b")
	forgeyard("run", "--lock-only", "--scope", prod, "--", "true")
	require.Contains(t, forgeyard("concurrency", "explain", prod), "is free")
	again, err := runDemo(t, bin, "-dir", dir, "up")
	require.Error(t, err)
	require.Contains(t, again, "make down")

	out, err = runDemo(t, bin, "-dir", dir, "down")
	require.NoError(t, err, out)
	require.NoDirExists(t, dir)
	for _, pid := range r.PIDs {
		line, _ := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "cmdline"))
		require.NotContains(t, string(line), dir)
	}
	out, err = runDemo(t, bin, "-dir", dir, "down")
	require.NoError(t, err, out)
}
