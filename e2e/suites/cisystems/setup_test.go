package cisystems_test

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

const (
	// examples has the configurations, which the tests of the command use too.
	examples = "../../../sidecar/internal/convert/testdata/"
	// waitTimeout bounds every wait of these tests.
	waitTimeout = 2 * time.Minute
	// work is the command of every job. It runs until its input ends.
	work = `sh -c "echo started; exec cat"`
)

// site is an authority with a converted policy, and two runners.
type site struct {
	*fixture.Stack
	t       *testing.T
	system  string
	steps   []step
	sockets []string
	started int
}

// step is a job of `forgeyard convert -o json`.
type step struct{ File, Job, Step string }

func newSite(t *testing.T, system string, patterns ...string) *site {
	t.Helper()
	exectest.NeedNamespaces(t)
	s := &site{Stack: fixture.New(t), t: t, system: system}
	args := []string{"convert", system, "--tenant", "acme"}
	for _, pattern := range patterns {
		args = append(args, examples+pattern)
	}
	var result struct{ Jobs []step }
	require.NoError(t, json.Unmarshal(s.runProgram("forgeyard", append(args, "-o", "json")...), &result))
	s.steps = result.Jobs

	var printed struct{ Policy map[string]any }
	require.NoError(t, yaml.Unmarshal(s.runProgram("forgeyard", args...), &printed))
	s.StartAuthority(cluster.Serving{Policy: printed.Policy})
	s.runProgram("forgeyard-authority", "check-config", "-c", filepath.Join(s.Dir, "authority", "authority.yaml"))
	session := cluster.Session{TTL: time.Minute, Interval: 10 * time.Second, UncertainAfter: 30 * time.Second, KillGrace: 10 * time.Second, Margin: 13 * time.Second}
	for _, node := range []string{"runner-a", "runner-b"} {
		sidecar := s.StartSidecar(cluster.SidecarConfig{Node: node, Session: session})
		t.Cleanup(func() { _ = sidecar.Stop() })
		s.sockets = append(s.sockets, sidecar.Socket)
	}
	return s
}

func (s *site) runProgram(program string, args ...string) []byte {
	s.t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(s.t.Context(), filepath.Join(s.Bin, program), args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	require.NoError(s.t, err, stderr.String())
	return out
}

// nextRun returns a number that is higher for each job that starts.
func (s *site) nextRun() string { return strconv.Itoa(s.started + 1) }

// values are variables of a job by their names, and the values of expressions by their texts.
type values map[string]string

var (
	groovyCommand  = regexp.MustCompile(`sh '(.*)'`)
	groovyVariable = regexp.MustCompile(`'(LOCK_\d+)=' \+ \((?:"(.*?)"|([\w.]+))\)`)
)

// parseStep returns the shell command of a printed step, and the variables that the step sets.
func (s *site) parseStep(text string) (string, map[string]string) {
	s.t.Helper()
	if s.system == "jenkins" {
		env := map[string]string{}
		for _, m := range groovyVariable.FindAllStringSubmatch(text, -1) {
			env[m[1]] = cmp.Or(m[2], "${"+m[3]+"}")
		}
		return groovyCommand.FindStringSubmatch(text)[1], env
	}
	type keys struct {
		Run, Bash, Command string
		Script             []string
		Env                map[string]string
	}
	all := make([]keys, 1)
	if strings.HasPrefix(text, "- ") {
		require.NoError(s.t, yaml.Unmarshal([]byte(text), &all))
	} else {
		require.NoError(s.t, yaml.Unmarshal([]byte(text), &all[0]))
	}
	k := all[0]
	return k.Run + k.Bash + strings.ReplaceAll(k.Command, "$$", "$") + strings.Join(k.Script, ""), k.Env
}

// job is a running step.
type job struct {
	t     *testing.T
	cmd   *exec.Cmd
	input io.Closer
	lines *bufio.Scanner
	log   string
}

// startStepByTitle runs the first step whose file and title contain the text. The runners take turns.
func (s *site) startStepByTitle(title string, given values) *job {
	s.t.Helper()
	for _, st := range s.steps {
		if strings.Contains(st.File+": "+st.Job, title) {
			s.started++
			return s.startStep(st, given)
		}
	}
	require.FailNow(s.t, "no such step", "%s in %v", title, s.steps)
	return nil
}

func (s *site) startStep(st step, given values) *job {
	s.t.Helper()
	command, env := s.parseStep(st.Step)
	ctx, cancel := context.WithTimeout(s.t.Context(), waitTimeout)
	j := &job{t: s.t, cmd: exec.CommandContext(ctx, "sh", "-c", "exec "+strings.Replace(strings.TrimPrefix(command, "exec "), "COMMAND", work, 1)), log: command}
	j.cmd.Dir = s.t.TempDir()
	j.cmd.Env = []string{"PATH=" + s.Bin + ":" + os.Getenv("PATH"), "FORGEYARD_SOCKET=" + s.sockets[s.started%2]}
	var expressions []string
	for name, value := range given {
		if strings.HasPrefix(name, "$") {
			expressions = append(expressions, name, value)
		} else {
			j.cmd.Env = append(j.cmd.Env, name+"="+value)
		}
	}
	for name, source := range env {
		j.cmd.Env = append(j.cmd.Env, name+"="+strings.NewReplacer(expressions...).Replace(source))
	}
	output, err := j.cmd.StdoutPipe()
	require.NoError(s.t, err)
	j.cmd.Stderr, j.lines = j.cmd.Stdout, bufio.NewScanner(output)
	j.input, err = j.cmd.StdinPipe()
	require.NoError(s.t, err)
	require.NoError(s.t, j.cmd.Start())
	s.t.Cleanup(func() {
		cancel()
		_ = j.cmd.Wait() // most have ended
	})
	return j
}

// nextLine returns what the job says next: "started", "waiting", or "" at its end.
func (j *job) nextLine() string {
	for j.lines.Scan() {
		line := j.lines.Text()
		j.log += "\n" + line
		if line == "started" {
			return line
		}
		if strings.Contains(line, "waiting up to") && (strings.Contains(line, "in the queue") || strings.Contains(line, "ahead")) {
			return "waiting"
		}
	}
	return ""
}

// requireStarted waits until the command has started.
func (j *job) requireStarted() *job {
	j.t.Helper()
	said := j.nextLine()
	for said == "waiting" {
		said = j.nextLine()
	}
	require.Equal(j.t, "started", said, j.log)
	return j
}

// requireWaiting demands that the job joins a queue, and has not started.
func (j *job) requireWaiting() *job {
	j.t.Helper()
	require.Equal(j.t, "waiting", j.nextLine(), j.log)
	return j
}

// requireExit demands that the job ends with the code, and starts no command before that.
func (j *job) requireExit(code int) {
	j.t.Helper()
	for said := j.nextLine(); said != ""; said = j.nextLine() {
		require.NotEqual(j.t, "started", said, j.log)
	}
	_ = j.cmd.Wait() // its code is what counts
	require.Equal(j.t, code, j.cmd.ProcessState.ExitCode(), j.log)
}

// finish lets the command end, and demands success.
func (j *job) finish() {
	j.t.Helper()
	require.NoError(j.t, j.input.Close())
	j.requireExit(0)
}
