package main

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/journal"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// serveLikeSSH acknowledges a line, and closes when the client does.
func serveLikeSSH(t *testing.T, c net.Conn) {
	_, err := io.ReadFull(c, make([]byte, len("deploy\n")))
	require.NoError(t, err)
	_, err = io.WriteString(c, "started\n")
	require.NoError(t, err)
	go func() {
		_, _ = io.Copy(io.Discard, c)
		c.Close()
	}()
}

const startRemoteWork = openConsole + `echo deploy >&3; read -r <&3; `

func TestCancel_MakesAnOpenConnectionUnknown(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		script  string
		toGroup bool // as Ctrl-C does
		unknown int
	}{
		"open":                  {script: `trap 'exit 0' INT; ` + startRemoteWork, unknown: 1},
		"open at Ctrl-C":        {script: startRemoteWork, toGroup: true, unknown: 1},
		"exit 0 at Ctrl-C":      {script: `trap 'exit 0' INT; ` + startRemoteWork, toGroup: true, unknown: 1},
		"goes on after Ctrl-C":  {script: `trap 'sleep 1.2; exit 0' INT; ` + startRemoteWork, toGroup: true, unknown: 1},
		"opened by the cleanup": {script: `trap '` + startRemoteWork + `exit 1' INT; `},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, accept := withConsole(t)
			p := startRun(t, s.Socket, nil, "bash", "-c", c.script+`echo command $$; while :; do sleep 0.05; done`)
			if c.unknown > 0 {
				serveLikeSSH(t, accept())
			}
			group, err := unix.Getpgid(p.hearPID())
			require.NoError(t, err)
			target := map[bool]int{true: -group, false: p.cmd.Process.Pid}[c.toGroup]
			require.NoError(t, unix.Kill(target, unix.SIGINT))
			if c.unknown == 0 {
				serveLikeSSH(t, accept())
			}
			p.end()
			require.Equal(t, c.unknown, released(t, s).Unknown)
		})
	}
}

func TestCancel_IsReportedOnlyForACommandThatWasToldToEnd(t *testing.T) {
	t.Parallel()
	for script, want := range map[string]lease.Interruption{
		`exit 0`:                               "",
		`exit 1`:                               "",
		`sleep 1000 & exit 0`:                  "",
		`sleep 1000 & exit 1`:                  "",
		`sleep 1000 & kill $$`:                 lease.JobCancelled,
		`sleep 1000 & timeout 0.01 sleep 1000`: lease.JobCancelled,
	} {
		t.Run(script, func(t *testing.T) {
			t.Parallel()
			s := sidecartest.Start(t, slow())
			startRun(t, s.Socket, nil, "sh", "-c", script).end()
			require.Equal(t, want, released(t, s).Result.Interruption)
		})
	}
}

// exitsCleanly exits with 0 when it is told to end.
const exitsCleanly = `trap 'exit 0' INT TERM; echo command $$; while :; do sleep 0.05; done`

// pressCtrlC signals the group of the command, as a terminal does. The wrapper gets no signal.
func (p *program) pressCtrlC() {
	group, err := unix.Getpgid(p.hearPID())
	require.NoError(p.t, err)
	require.NoError(p.t, unix.Kill(-group, unix.SIGINT))
}

func (p *program) terminateWhenStarted() {
	p.hearPID()
	require.NoError(p.t, p.cmd.Process.Signal(unix.SIGTERM))
}

func TestCancel_IsNoSuccessDespiteExitCode0(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		flags  []string
		cancel func(*program)
	}{
		"ordinal":           {[]string{"--ordinal", "42"}, (*program).terminateWhenStarted},
		"ordinal at Ctrl-C": {[]string{"--ordinal", "42"}, (*program).pressCtrlC},
		"keep":              {[]string{"--lineage", "p1", "--keep-for", "1h"}, (*program).terminateWhenStarted},
		"heir":              {[]string{"--lineage", "p1", "--hand-on-to", "01JF8Z6M000000000000000000"}, (*program).terminateWhenStarted},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := sidecartest.Start(t, slow())
			p := startRun(t, s.Socket, c.flags, "bash", "-c", exitsCleanly)
			c.cancel(p)
			code, line := p.end()
			require.Zero(t, code, line)
			require.Contains(t, line, "its exit code 0 is no success")
			release := released(t, s)
			require.Equal(t, node.Ending{Result: lease.JobResult{Interruption: lease.JobCancelled}}, release.Ending)
			require.Zero(t, release.KeepFor)
			require.Equal(t, "ended", p.status().Reason)
			require.Zero(t, p.status().KeptUntil)
		})
	}
}

func TestCancel_OfAnInnerRunRecordsNoOrdinal(t *testing.T) {
	t.Parallel()
	self, err := os.Executable()
	require.NoError(t, err)
	s := sidecartest.Start(t, slow())
	const inner = `trap 'exit 0' TERM; echo run $(ps -o ppid= $PPID); while :; do sleep 0.05; done`
	const outer = `"$0" run --scope ` + prod + ` --ordinal 42 -- bash -c "$1" && exit 3`
	p := startRun(t, s.Socket, []string{"--ordinal", "42"}, "bash", "-c", outer, self, inner)
	require.NoError(t, unix.Kill(p.hearPID(), unix.SIGTERM))
	code, line := p.end()
	require.Equal(t, 3, code, line)
	require.False(t, released(t, s).Succeeded)
}

func TestCancel_ByCtrlCLeavesTheOutcomeOfAStepUnknown(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*testing.T, *sidecartest.Sidecar) *program{
		"effect": func(t *testing.T, s *sidecartest.Sidecar) *program {
			return startEffect(t, s, hold(t, s), nil, "bash", "-c", exitsCleanly)
		},
		"once": func(t *testing.T, s *sidecartest.Sidecar) *program {
			return startOnce(t, s, "v1", nil, "bash", "-c", exitsCleanly)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := start(t, sidecartest.Start(t, slow()))
			p.pressCtrlC()
			code, line := p.end()
			require.Equal(t, cli.ExitBlocked, code, line)
			require.Contains(t, line, "is unknown (it was told to end by SIGINT)")
		})
	}
}

func TestCancel_ByATimeoutStillKeepsTheScopeOnFailure(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	p := startRun(t, s.Socket, []string{"--keep-on-failure", "1h"}, "timeout", "0.01", "sleep", "1000")
	p.end()
	require.Contains(t, p.stderr(), "stays held for")
}

// cleaningTool saves its state after one TERM, when it can read a line from the file $0. It starts a child for that.
const cleaningTool = `trap 'told=1; echo heard TERM' TERM; echo tool $$; until [ "$told" ]; do sleep 0.05; done; head -n 1 "$0"`

func makeFIFO(t *testing.T) string {
	path := filepath.Join(t.TempDir(), "gate")
	require.NoError(t, unix.Mkfifo(path, 0o600))
	return path
}

func TestCancel_GivesAToolInAScriptOneSignalAndItsTime(t *testing.T) {
	t.Parallel()
	s, gate := sidecartest.Start(t, slow()), makeFIFO(t)
	const script = `setsid sleep 1000 & sh -c "$1" "$0" 2>/dev/null; echo deployed`
	p := startRun(t, s.Socket, []string{"--kill-grace", "1ms"}, "sh", "-c", script, gate, cleaningTool)
	p.hearPID()
	require.NoError(t, p.cmd.Process.Signal(unix.SIGTERM))
	require.Equal(t, "heard TERM", p.hear(p.lines))
	require.Contains(t, p.hear(p.errs), "waiting for the processes that were told to end")
	fifo, err := unix.Open(gate, unix.O_RDWR|unix.O_CLOEXEC, 0)
	require.NoError(t, err)
	defer unix.Close(fifo)
	_, err = unix.Write(fifo, []byte("saved\n"))
	require.NoError(t, err)
	require.Equal(t, "saved", p.hear(p.lines))
	code, line := p.end()
	require.Equal(t, 143, code, line)
	require.Zero(t, released(t, s).Unknown)
}

func TestCancel_AToolThatMustBeKilledLeavesTheOutcomeUnknown(t *testing.T) {
	t.Parallel()
	s, gate := sidecartest.Start(t, slow()), makeFIFO(t)
	const script = `sh -c 'trap "" TERM; echo tool $$; read -r _ <"$0"' "$0"; echo deployed`
	p := startRun(t, s.Socket, []string{"--kill-grace", "1ms"}, "sh", "-c", script, gate)
	p.hearPID()
	require.NoError(t, p.cmd.Process.Signal(unix.SIGTERM))
	require.Contains(t, p.hear(p.errs), "waiting for the processes that were told to end")
	s.Authority.ForceRelease(parse(t, prod), "sre01", "it hangs")
	code, line := p.end()
	require.Equal(t, cli.ExitLost, code, line)
	require.Equal(t, 1, released(t, s).Unknown)
}

func TestCancel_EndsADaemonThatReloadsAtHUP(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	const script = `sh -c 'trap : HUP; echo tool $$; while :; do sleep 0.05; done' 2>/dev/null & wait`
	p := startRun(t, s.Socket, nil, "sh", "-c", script)
	p.hearPID()
	require.NoError(t, p.cmd.Process.Signal(unix.SIGHUP))
	code, line := p.end()
	require.Equal(t, 129, code, line)
	require.Zero(t, released(t, s).Unknown)
}

func TestCancel_TwoMoreSignalsKillWhatRemains(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	const script = `sh -c 'trap "" TERM HUP; echo tool $$; exec sleep 1000' & wait`
	p := startRun(t, s.Socket, nil, "sh", "-c", script)
	p.hearPID()
	require.NoError(t, p.cmd.Process.Signal(unix.SIGTERM))
	require.Contains(t, p.hear(p.errs), "Two more signals kill them")
	require.NoError(t, p.cmd.Process.Signal(unix.SIGTERM))
	require.NoError(t, p.cmd.Process.Signal(unix.SIGHUP)) // two of one kind could arrive as one
	require.Contains(t, p.hear(p.errs), "further signals ask to end")
	code, line := p.end()
	require.Equal(t, 143, code, line)
	require.Equal(t, 1, released(t, s).Unknown)
}

func TestCancel_OfAReplacedJobSendsNoSecondTerm(t *testing.T) {
	t.Parallel()
	opts := slow()
	opts.SupersedeCleanup = true
	s := sidecartest.Start(t, opts)
	p := startRun(t, s.Socket, nil, "bash", "-c", `trap 'echo term' TERM; trap 'echo power; exit' PWR; echo command $$; while :; do sleep 0.05; done`)
	p.hearPID()
	s.Authority.Supersede(parse(t, prod))
	require.Equal(t, "term", p.hear(p.lines))

	require.NoError(t, p.cmd.Process.Signal(unix.SIGTERM))
	require.NoError(t, p.cmd.Process.Signal(unix.SIGPWR)) // its number is higher, so it cannot overtake TERM

	require.Equal(t, "power", p.hear(p.lines))
	p.end()
}

func TestCancel_AReplacedJobCleansUpIfItsPolicyAllowsIt(t *testing.T) {
	t.Parallel()
	opts := slow()
	opts.SupersedeCleanup = true
	s, accept := startWithConsole(t, opts)
	p := startRun(t, s.Socket, nil, "bash", "-c", `trap '`+startRemoteWork+`exit 1' TERM; echo command $$; while :; do sleep 0.05; done`)
	p.hearPID()
	s.Authority.Supersede(parse(t, prod))
	serveLikeSSH(t, accept())
	code, line := p.end()
	require.Equal(t, cli.ExitSuperseded, code, line)
	require.Zero(t, released(t, s).Unknown)
}

func TestStalledSession_IsUnknownOnlyAfterAFailureAndIsNoCancel(t *testing.T) {
	t.Parallel()
	for code, unknown := range map[string]int{"0": 0, "255": 1} {
		s, accept := withConsole(t)
		p := startRun(t, s.Socket, nil, "bash", "-c", startRemoteWork+"exit "+code)
		server := accept()
		s.Journal.MarkStalled(s.Journal.List(journal.Filter{})[0].ID)
		serveLikeSSH(t, server)
		p.end()
		release := released(t, s)
		require.Equal(t, unknown, release.Unknown, code)
		require.Empty(t, release.Result.Interruption, code)
	}
}
