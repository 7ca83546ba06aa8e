package scenario_test

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

const policiesPage = "operate/policies.md"

// readCodeBlock returns the first code block of a page of the manual that contains text.
func readCodeBlock(t *testing.T, page, text string) string {
	t.Helper()
	blocks := regexp.MustCompile("(?ms)^```\\w+\n(.*?)^```$")
	for _, block := range blocks.FindAllStringSubmatch(poll.ReadText("../../../docs/"+page), -1) {
		if strings.Contains(block[1], text) {
			return block[1]
		}
	}
	t.Fatalf("%s has no code block with %q", page, text)
	return ""
}

// recipeBench has two runners, which run recipes of the manual in one working directory.
type recipeBench struct {
	*bench
	runners []*cluster.Sidecar
	work    string
}

// startRecipeBench uses the rules and the operations that the manual prints for its recipes.
func startRecipeBench(t *testing.T) *recipeBench {
	t.Helper()
	exectest.NeedNamespaces(t)
	var config struct{ Policy map[string]any }
	for _, key := range []string{"requirement:", "operations:"} {
		require.NoError(t, yaml.Unmarshal([]byte(readCodeBlock(t, policiesPage, key)), &config))
	}
	b := &recipeBench{bench: startWith(t, "sqlite", config.Policy), work: t.TempDir()}
	all := map[string]any{"name": "all", "url": "connect://*"}
	hooks := b.installPoolHook()
	for _, node := range []string{"node-a", "node-b"} {
		b.runners = append(b.runners, b.StartSidecar(cluster.SidecarConfig{
			Node:     node,
			Session:  longSession(),
			Cleaning: hooks,
			More:     map[string]any{"providers": []any{all}},
		}))
	}
	return b
}

// installPoolHook returns the manual's hook for the test accounts. It removes the file NAME.dirty of an account.
func (b *recipeBench) installPoolHook() []cluster.Cleaning {
	b.t.Helper()
	readRelocated := func(text string) string {
		return strings.ReplaceAll(readCodeBlock(b.t, policiesPage, text), "/etc/forgeyard", b.work)
	}
	b.writeFile("clean-pool.sh", readRelocated("# clean-pool.sh"))
	b.writeFile("clean-account", "#!/bin/sh\nrm -f \"$(dirname \"$0\")/$1.dirty\"\n")
	var config struct{ Cleaning []cluster.Cleaning }
	require.NoError(b.t, yaml.Unmarshal([]byte(readRelocated("cleaning:")), &config))
	return config.Cleaning
}

func (b *recipeBench) writeFile(name, text string) {
	b.t.Helper()
	path := filepath.Join(b.work, name)
	require.NoError(b.t, os.MkdirAll(filepath.Dir(path), 0o755))
	exectest.Write(b.t, path, []byte(text))
}

// recipeCaller is a shell that runs a recipe. A `cat` in it pauses until the test calls requireExit.
type recipeCaller struct {
	*cluster.Process
	t       *testing.T
	input   io.Closer
	timeout time.Duration
}

func (b *recipeBench) startCaller(runner int, script string, variables ...string) *recipeCaller {
	b.t.Helper()
	stdin, input, err := os.Pipe()
	require.NoError(b.t, err)
	defer stdin.Close()
	env := []string{
		"PATH=" + b.Bin + ":" + os.Getenv("PATH"),
		"HOME=" + b.work,
		"no_proxy=127.0.0.1",
		defaultpath.ConfigVariable + "=",
		defaultpath.SocketVariable + "=" + b.runners[runner].Socket,
	}
	process, err := cluster.Start(cluster.Command{
		Name: "caller",
		Path: "sh",
		Args: []string{"-c", script},
		Env:  append(env, variables...),
		Dir:  b.t.TempDir(),
		Prepare: func(cmd *exec.Cmd) {
			cmd.Dir = b.work
			cmd.Stdin = stdin
		},
	})
	require.NoError(b.t, err)
	b.t.Cleanup(func() {
		input.Close()
		_ = process.Kill() // It has usually ended.
	})
	return &recipeCaller{Process: process, t: b.t, input: input, timeout: waitTimeout}
}

func (c *recipeCaller) waitForText(text string) *recipeCaller {
	c.t.Helper()
	isPrinted := poll.Until(c.timeout, 20*time.Millisecond, func() bool { return strings.Contains(poll.ReadText(c.Log), text) })
	require.True(c.t, isPrinted, "the caller does not print %q:\n%s", text, c.Tail())
	return c
}

// requireExit lets the caller finish, and returns its output.
func (c *recipeCaller) requireExit(want int) string {
	c.t.Helper()
	require.NoError(c.t, c.input.Close())
	select {
	case <-c.Gone():
	case <-time.After(c.timeout):
		c.t.Fatalf("the caller does not end:\n%s", c.Tail())
	}
	code := 0
	if exit, ok := errors.AsType[*exec.ExitError](c.Err()); ok {
		code = exit.ExitCode()
	}
	require.Equal(c.t, want, code, c.Tail())
	return poll.ReadText(c.Log)
}

func TestAccountRecipe_GivesEachJobItsOwnAccount(t *testing.T) {
	t.Parallel()
	b := startRecipeBench(t)
	recipe := readCodeBlock(t, policiesPage, "./ui-tests")
	b.writeFile("ui-tests", "#!/bin/sh\necho \"logged in as $1.\"; cat; exit ${CODE:-0}\n")

	first := b.startCaller(0, recipe).waitForText("logged in as qa-0.")
	failing := b.startCaller(1, recipe, "CODE=1").waitForText("logged in as qa-1.")
	third := b.startCaller(0, recipe).waitForText("waiting")
	failing.requireExit(1)
	require.Contains(t, third.requireExit(0), "logged in as qa-1.")
	first.requireExit(0)
}

func TestAccountRecipe_CleansTheAccountOfAKilledJob(t *testing.T) {
	t.Parallel()
	b := startRecipeBench(t)
	recipe := readCodeBlock(t, policiesPage, "./ui-tests")
	b.writeFile("ui-tests", "#!/bin/sh -e\ntest ! -e $1.dirty; touch $1.dirty; echo \"logged in as $1.\"; cat\n")

	killed := b.startCaller(0, "exec "+recipe).waitForText("logged in as qa-0.")
	require.NoError(t, killed.Kill())

	// A job that takes both accounts cannot start before the lease of the killed one has ended.
	const findLeftovers = "forgeyard run --scope acme/test-account:qa --units 2 --wait 30m -- find . -name '*.dirty'"
	require.NotContains(t, b.startCaller(1, findLeftovers).requireExit(0), "qa-0.dirty")
}
