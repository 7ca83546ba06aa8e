package devices_test

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/shared/host/defaultpath"
)

const (
	dayJobs   = 200
	dayOutage = time.Minute
)

// dayScript flashes the board of its job with six commands, and has its console open during the suite.
const dayScript = `
exec 3<>"/dev/tcp/${FORGEYARD_ADDR_CONSOLE/://}"
ping() { echo "$JOB" >&3; read -r reply <&3; test "$reply" = "$JOB"; }
ping
for i in 1 2 3 4 5 6; do echo "$JOB $i" >"/dev/tcp/${FORGEYARD_ADDR_POWER/://}"; done
FLASHED=$FORGEYARD_SCOPE $PYTEST
ping`

// listDayWays returns the three ways to run the suite. $0 is dayScript.
func listDayWays() []string {
	return []string{
		`$PYTEST`,
		`forgeyard run --any model=imx8 --wait 15m -- bash -ec "$0"`,
		`loan=$(forgeyard acquire --any model=imx8 --wait 15m --for 1h --lineage "$JOB" --holder "run:$JOB")
		eval "$loan"
		bash -ec "$0" || code=$?
		forgeyard release --lineage "$JOB"
		exit ${code:-0}`,
	}
}

// labDay has five boards, a host with their hook, and two runners.
type labDay struct {
	*lab
	boards  []*dayBoard
	runners []*cluster.Sidecar
	pytest  string
	ended   atomic.Int32
	green   atomic.Int32
	arrived atomic.Int32 // commands of green jobs

	mu           sync.Mutex
	isRunnerDead bool               // the second one
	onSecond     map[*exec.Cmd]bool // the jobs that run there
}

func TestLabDay_RunsEachSuiteOnItsBoardThroughOutages(t *testing.T) {
	if os.Getenv("LONG") == "" {
		t.Skip("takes minutes: set LONG=1")
	}
	d := startLabDay(t)

	var jobs errgroup.Group
	jobs.Go(func() error {
		d.runJobs()
		return nil
	})
	d.awaitEndedJobs(30)
	d.stopAuthorityUnderConsole("first-console")
	d.awaitEndedJobs(80)
	d.killRunnerUnderConsole()
	d.awaitEndedJobs(140)
	d.stopAuthorityUnderConsole("second-console")
	require.NoError(t, jobs.Wait())

	t.Logf("green jobs: %d of %d; their commands: %d", d.green.Load(), dayJobs, d.arrived.Load())
	require.GreaterOrEqual(t, int(d.arrived.Load()), 1000)
	isAllFree := func() bool { return d.deviceStates() == "free free free free free" }
	require.True(t, poll.Until(soakTimeout, time.Second, isAllFree), d.deviceStates())
}

func startLabDay(t *testing.T) *labDay {
	d := &labDay{onSecond: map[*exec.Cmd]bool{}}
	var devices []map[string]any
	for n := 1; n <= 5; n++ {
		b := startDayBoard(t, n)
		d.boards = append(d.boards, b)
		devices = append(devices, b.inventoryEntry())
	}
	d.lab = startLab(t, cluster.Serving{}, devices...)
	module, err := filepath.Abs("../../../sidecar/client/python")
	require.NoError(t, err)
	suite, err := filepath.Abs("testdata/test_day.py")
	require.NoError(t, err)
	d.Env = append(d.Env, "PYTHONPATH="+module, "PYTHONDONTWRITEBYTECODE=1")
	d.pytest = "/usr/bin/python3 -m pytest -q -p forgeyard -p no:cacheprovider " + suite

	installed := map[string]any{"session": map[string]any{"grace": "2m"}}
	const reset = `exec 3<>"/dev/tcp/127.0.0.1/$FORGEYARD_LABEL_POWER"; echo reset >&3; read -r <&3`
	hook := cluster.Cleaning{Match: "acme/device:*", Timeout: waitTimeout, Command: []string{"/bin/bash", "-ec", reset}}
	d.StartSidecar(cluster.SidecarConfig{Node: "host", More: installed, Cleaning: []cluster.Cleaning{hook}})
	providers := []cluster.Provider{
		{Name: "console", URL: "tcp://127.0.0.1:{labels.console}", Scopes: []string{"acme/device:*"}},
		{Name: "power", URL: "tcp://127.0.0.1:{labels.power}", Scopes: []string{"acme/device:*"}},
	}
	for _, name := range []string{"ci-1", "ci-2"} {
		d.runners = append(d.runners, d.StartSidecar(cluster.SidecarConfig{Node: name, More: installed, Providers: providers}))
	}
	return d
}

func (d *labDay) awaitEndedJobs(count int32) {
	require.True(d.t, poll.Until(soakTimeout, 20*time.Millisecond, func() bool { return d.ended.Load() >= count }))
}

func (d *labDay) runJobs() {
	var jobs errgroup.Group
	jobs.SetLimit(jobsAtOnce)
	for n := range dayJobs {
		jobs.Go(func() error {
			d.runJob(n)
			d.ended.Add(1)
			return nil
		})
	}
	_ = jobs.Wait() // none fails
}

// runJob never repeats a job. Each fourth one has two workers.
func (d *labDay) runJob(n int) {
	name := fmt.Sprint("job-", n)
	way := n % 3
	pytest := d.pytest
	if n%4 == 0 {
		pytest += " -n 2"
	}
	var log bytes.Buffer
	cmd := exec.CommandContext(d.t.Context(), "bash", "-ec", listDayWays()[way], dayScript)
	cmd.Env = append([]string{"JOB=" + name, "PYTEST=" + pytest}, d.Env...)
	cmd.Stdout, cmd.Stderr = &log, &log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if !assert.NoError(d.t, d.startOnRunner(cmd, n%5 == 0)) {
		return
	}
	err := cmd.Wait()
	if d.forgetJob(cmd) && err != nil {
		return
	}
	if !assert.NoError(d.t, err, "%s has failed, and its runner lives:\n%s", name, &log) {
		return
	}
	d.green.Add(1)
	if way == 0 {
		d.checkCommands(name+"a", "1 2 3")
		d.checkCommands(name+"b", "1 2 3")
	} else {
		d.checkCommands(name, "1 2 3 4 5 6")
	}
}

func (d *labDay) startOnRunner(cmd *exec.Cmd, prefersSecond bool) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	runner := d.runners[0]
	if prefersSecond && !d.isRunnerDead {
		runner = d.runners[1]
		d.onSecond[cmd] = true
	}
	cmd.Env = append(cmd.Env, defaultpath.SocketVariable+"="+runner.Socket)
	return cmd.Start()
}

func (d *labDay) forgetJob(cmd *exec.Cmd) (wasKilled bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	wasKilled = d.onSecond[cmd] && d.isRunnerDead
	delete(d.onSecond, cmd)
	return wasKilled
}

// checkCommands looks at each board by itself, so it also fails for commands that went to several.
func (d *labDay) checkCommands(user, want string) {
	var got []string
	for _, b := range d.boards {
		if commands := b.listCommands(user); len(commands) > 0 {
			got = append(got, strings.Join(commands, " "))
			d.arrived.Add(int32(len(commands)))
		}
	}
	assert.Equal(d.t, []string{want}, got, user)
}

// openConsole starts a run that sends each line of its input to its console, and prints the reply.
func (d *labDay) openConsole(on *cluster.Sidecar, name string) *job {
	const script = `exec 3<>"/dev/tcp/${FORGEYARD_ADDR_CONSOLE/://}"
		while read -r line; do echo "$line" >&3; read -r reply <&3; echo "$reply"; done`
	j := d.startJob(on, script, "--any", "model=imx8")
	d.pingConsole(j, name)
	return j
}

func (d *labDay) pingConsole(j *job, name string) {
	_, err := io.WriteString(j.in, name+"\n")
	require.NoError(d.t, err)
	require.Equal(d.t, name, j.nextLine())
}

func (d *labDay) stopAuthorityUnderConsole(name string) {
	j := d.openConsole(d.runners[0], name)
	_ = d.Authority.Kill()  // it reports the signal
	<-time.After(dayOutage) // the length of the outage is the subject
	require.NoError(d.t, d.Authority.Restart(d.t.Context()))
	d.pingConsole(j, name)
	j.finish()
}

// killRunnerUnderConsole kills the second runner with its jobs, for good.
func (d *labDay) killRunnerUnderConsole() {
	j := d.openConsole(d.runners[1], "killed-console")
	d.mu.Lock()
	defer d.mu.Unlock()
	d.isRunnerDead = true
	_ = d.runners[1].Kill() // it reports the signal
	require.NoError(d.t, j.cmd.Process.Kill())
	require.Error(d.t, j.cmd.Wait())
	for cmd := range d.onSecond {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // it may have ended
	}
}
