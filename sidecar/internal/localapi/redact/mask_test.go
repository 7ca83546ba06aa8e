//go:build linux

package redact

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

const (
	key        = "0123456789abcdef0123456789abcdef"
	statusJSON = `{"hold_key": "` + key + `", "url": "http://127.0.0.1:9/h/` + key + `/git/"}` + "\n"
)

// underRunner lets this process count as GitHub's runner, or as a task of Azure's agent.
func underRunner(p Process) Process {
	p.runner, _ = readProcessNameAndParent(os.Getpid())
	if p.isAzureJob() {
		p.runner, _ = readProcessNameAndParent(os.Getppid())
	}
	return p
}

// stream is an output of a process, and a function that returns what was written to it.
type stream func(*testing.T) (io.Writer, func() string)

func collect(t *testing.T, r, w *os.File) (io.Writer, func() string) {
	return w, func() string {
		defer r.Close()
		require.NoError(t, w.Close())
		text, err := io.ReadAll(r)
		require.NoError(t, err)
		return string(text)
	}
}

// pipeToSelf is what GitHub's runner gives to a step.
func pipeToSelf(t *testing.T) (io.Writer, func() string) {
	r, w, err := os.Pipe()
	require.NoError(t, err)
	return collect(t, r, w)
}

// socketToSelf is what Node.js, and so a task of Azure, gives to a child process.
func socketToSelf(t *testing.T) (io.Writer, func() string) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	require.NoError(t, err)
	return collect(t, os.NewFile(uintptr(fds[0]), "r"), os.NewFile(uintptr(fds[1]), "w"))
}

// pipeToScript has another program in between.
func pipeToScript(t *testing.T) (io.Writer, func() string) {
	exectest.SkipIfShort(t)
	r, w, err := os.Pipe()
	require.NoError(t, err)
	var text strings.Builder
	cat := exec.Command("cat")
	cat.Stdin, cat.Stdout = r, &text
	require.NoError(t, cat.Start())
	require.NoError(t, r.Close())
	return w, func() string {
		require.NoError(t, w.Close())
		require.NoError(t, cat.Wait())
		return text.String()
	}
}

func file(t *testing.T) (io.Writer, func() string) {
	w, err := os.Create(filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	r, err := os.Open(w.Name())
	require.NoError(t, err)
	return collect(t, r, w)
}

// outputs returns standard output and standard error of a process that calls f.
func outputs(t *testing.T, environ string, out, errOut stream, f func(Process)) [2]string {
	p := Process{Environ: strings.Fields(environ)}
	var readOut, readErr func() string
	p.Out, readOut = out(t)
	p.Err, readErr = errOut(t)
	f(p)
	return [2]string{readOut(), readErr()}
}

const (
	github, githubMask = "GITHUB_ACTIONS=true", "\n::add-mask::" + key + "\n"
	azure, azureMask   = "TF_BUILD=True", "\n##vso[task.setsecret]" + key + "\n"
)

func TestASecretGoesOnlyToTheRunner(t *testing.T) {
	mask := func(p Process) { p.Mask(key) }
	require.Zero(t, outputs(t, github, pipeToSelf, pipeToSelf, mask), "no ancestor is the runner")
	require.Zero(t, outputs(t, azure, socketToSelf, socketToSelf, mask), "no task has made the socket")
	mask = func(p Process) { underRunner(p).Mask(key) }
	require.Equal(t, [2]string{"", githubMask}, outputs(t, github, pipeToSelf, pipeToSelf, mask))
	require.Equal(t, [2]string{azureMask, ""}, outputs(t, azure, socketToSelf, socketToSelf, mask))
	for _, other := range []stream{pipeToScript, file} {
		require.Zero(t, outputs(t, github, pipeToSelf, other, mask))
		require.Zero(t, outputs(t, azure, other, socketToSelf, mask))
	}
	for _, environ := range []string{"", "GITLAB_CI=true", github + " FORGEYARD_JOB_LOG=plain", azure + " FORGEYARD_JOB_LOG=plain"} {
		require.Zero(t, outputs(t, environ, socketToSelf, pipeToSelf, mask), environ)
	}
}

func TestPrintStatus_ShowsKeysOnlyOnRequest(t *testing.T) {
	set, hidden := pflag.NewFlagSet("", pflag.ContinueOnError), strings.ReplaceAll(statusJSON, key, "hidden")
	AddFlag(set)
	printStatus := func(p Process) { require.NoError(t, underRunner(p).PrintStatus(set, []byte(statusJSON))) }
	require.Equal(t, [2]string{hidden, ""}, outputs(t, github, pipeToScript, pipeToSelf, printStatus))
	require.Equal(t, [2]string{hidden, ""}, outputs(t, "", file, file, printStatus))
	require.NoError(t, set.Set(flagName, "true"))
	require.Equal(t, [2]string{statusJSON, githubMask}, outputs(t, github, pipeToScript, pipeToSelf, printStatus))
	require.Equal(t, [2]string{statusJSON, ""}, outputs(t, azure, pipeToScript, socketToSelf, printStatus))
}

func TestBuildkiteGetsAKeyOnStandardInput(t *testing.T) {
	dir := t.TempDir()
	script := "#!/bin/sh\nread -r key; echo \"$* $key\" >" + dir + "/got; echo noise; exit ${CODE:-0}\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, "buildkite-agent"), []byte(script), 0o700))
	const buildkite = "BUILDKITE_AGENT_JOB_API_SOCKET=job.sock"
	mask := func(p Process) { p.Mask(key) }
	t.Setenv("PATH", dir)
	require.Zero(t, outputs(t, buildkite, file, file, mask))
	got, err := os.ReadFile(filepath.Join(dir, "got"))
	require.NoError(t, err)
	require.Equal(t, "redactor add "+key+"\n", string(got))
	require.Contains(t, outputs(t, buildkite+" CODE=1", file, file, mask)[1], "the hold key is not masked")
	t.Setenv("PATH", t.TempDir())
	require.Zero(t, outputs(t, buildkite, file, file, mask))
}
