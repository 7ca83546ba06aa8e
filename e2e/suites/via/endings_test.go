package via_test

import (
	"cmp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/relay"
)

// ending is one way in which the lease of a laptop's job ends while its command runs.
type ending struct {
	policy string // the beginning of the scope; empty: free
	flags  []string
	obeys  bool // the command ends at TERM
	gate   cluster.SidecarConfig
	strike func(*scene)

	exitCode int           // of the job; -1: a signal ends it
	minGap   time.Duration // between its last step and the next job
}

// scene is a job that runs, with the next one behind it.
type scene struct {
	*laptop
	scope  string
	job    job
	uplink *relay.Relay // from the gate to the authority
}

func cancelJob(s *scene) { s.job.signal(syscall.SIGTERM) }
func killJob(s *scene)   { s.job.signal(syscall.SIGKILL) }
func cutLink(s *scene)   { s.dropPackets() }

func cutUplink(s *scene) {
	s.uplink.Silence(relay.ToServer, true)
	s.uplink.Silence(relay.ToClient, true)
}

func forceRelease(s *scene) {
	s.MustRun("force-release", s.scope, "--reason", "test", "--epoch", strings.TrimSpace(s.read("epoch")))
}

func killSidecar(s *scene) { require.NoError(s.t, s.gate.Kill()) }

func restartSidecar(s *scene) { require.NoError(s.t, s.gate.Restart(s.t.Context())) }

func killServer(s *scene) { s.signalServer(syscall.SIGKILL) }

func releaseAsOther(s *scene) {
	local := s.gate.Local()
	defer local.Close()
	status, err := local.Status(s.t.Context())
	require.NoError(s.t, err)
	require.Len(s.t, status.GetHolds(), 1)
	_, err = local.Release(s.t.Context(), status.GetHolds()[0].GetHoldKey())
	require.ErrorContains(s.t, err, "lost before its release: caller-gone", "its command still runs")
}

func stopSidecar(s *scene) { require.NoError(s.t, s.gate.Terminate(s.t.Context())) }

func inTurn(strikes ...func(*scene)) func(*scene) {
	return func(s *scene) {
		for _, strike := range strikes {
			strike(s)
		}
	}
}

// sleepUntilNextJob stops every process of the laptop. The command may take steps when it wakes, so those are left out.
func sleepUntilNextJob(s *scene) {
	s.dropPackets()
	s.signalAll(syscall.SIGSTOP, watchdog)
	s.signalAll(syscall.SIGSTOP, stepper)
	s.awaitFile("next")
	steps := s.read("steps")
	s.signalAll(syscall.SIGCONT, "")
	s.job.requireExit(exitLost)
	s.write("steps", steps)
}

func stopJobUntilNextJob(s *scene) {
	s.job.signal(syscall.SIGSTOP)
	s.awaitFile("next")
	s.job.signal(syscall.SIGCONT)
}

func listEndings() map[string]ending {
	releasesOnStop := cluster.SidecarConfig{More: map[string]any{"release_on_stop": true}}
	return map[string]ending{
		"cancel":                {obeys: true, strike: cancelJob, exitCode: 143},
		"cancel-timed":          {obeys: true, strike: cancelJob, exitCode: 143, policy: timed, minGap: blockTime},
		"job-killed":            {strike: killJob, exitCode: -1},
		"job-killed-timed":      {strike: killJob, exitCode: -1, policy: timed, minGap: blockTime},
		"job-stopped":           {strike: stopJobUntilNextJob, exitCode: exitLost},
		"sleep":                 {strike: sleepUntilNextJob, exitCode: exitLost},
		"ssh-killed":            {strike: func(s *scene) { s.signalAll(syscall.SIGKILL, sshClient) }, exitCode: exitLost},
		"partition":             {strike: cutLink, exitCode: exitLost},
		"partition-timed":       {strike: cutLink, exitCode: exitLost, policy: timed, minGap: blockTime},
		"force-release":         {strike: forceRelease, exitCode: exitLost},
		"force-release-cut-off": {strike: inTurn(cutLink, forceRelease), exitCode: exitLost},
		"server-killed":         {strike: killServer, exitCode: exitLost},
		"sidecar-killed":        {strike: killSidecar, exitCode: exitLost},
		"sidecar-restarted":     {strike: inTurn(cutLink, killServer, killSidecar, restartSidecar), exitCode: exitLost},
		"authority-away":        {strike: cutUplink, exitCode: exitLost},
		"released":              {strike: releaseAsOther, exitCode: exitLost},
		"released-cut-off":      {strike: inTurn(cutLink, releaseAsOther), exitCode: exitLost},
		"stop-cut-off":          {strike: inTurn(cutLink, stopSidecar), exitCode: exitLost, gate: releasesOnStop},
		"shared-cut-off":        {strike: inTurn(cutLink, killServer), exitCode: exitLost, policy: checked, flags: []string{"--shared"}},
	}
}

func (m *team) startScene(t *testing.T, name string, e ending) *scene {
	uplink, err := relay.New(m.Authority.Nodes)
	require.NoError(t, err)
	t.Cleanup(uplink.Close)
	e.gate.Via = uplink.Addr
	s := &scene{laptop: m.addLaptop(t, e.gate), scope: cmp.Or(e.policy, free) + name, uplink: uplink}
	s.job = s.startSteps(e.obeys, append(e.flags, "--scope", s.scope)...)
	return s
}

func TestVia_NextJobStartsAfterTheLastStep(t *testing.T) {
	m := startTeam(t)
	if m == nil {
		return
	}
	tests := map[string]func(*testing.T){
		"replaced-cut-off": m.testReplacedJob,
		"reset-hook":       m.testResetHook,
		"lost-gate":        m.testLostGate,
		"history":          m.testHistoryOfSilentJob,
		"exception":        m.testKilledWatchdog,
	}
	for name, e := range listEndings() {
		tests[name] = func(t *testing.T) {
			s := m.startScene(t, name, e)
			next := s.queueNext(s.scope)
			s.await("the next job waits", func() bool { return s.isWaiting(s.scope) })

			e.strike(s)

			next.requireExit(0)
			log := s.job.requireExit(e.exitCode)
			gap := s.measureGap("next", stepper)
			require.Greater(t, gap, e.minGap)
			t.Logf("the next job started %s after the last step\n%s", gap.Round(100*time.Millisecond), log)
		}
	}
	runSideBySide(t, tests)
}

// testReplacedJob shortens the lease to less than the permit that the job has.
func (m *team) testReplacedJob(t *testing.T) {
	s := m.startScene(t, "replaced", ending{})
	cutLink(s)

	s.queueNext(s.scope, "--mode", "cancel-previous").requireExit(0)

	require.Positive(t, s.measureGap("next", stepper))
}

func (m *team) testResetHook(t *testing.T) {
	reset := m.Dir + "/reset"
	hook := cluster.Cleaning{Match: "acme/device:phone", Command: []string{"/bin/bash", "-c", "echo $EPOCHREALTIME >" + reset}, Timeout: time.Minute}
	s := m.startScene(t, "phone", ending{policy: "acme/device:", gate: cluster.SidecarConfig{Cleaning: []cluster.Cleaning{hook}}})
	s.write("../reset", "") // the hook may have run before the job

	inTurn(cutLink, killServer)(s)

	require.Positive(t, s.measureGap("../reset", stepper))
}

// testLostGate has a policy with a timed block, which needs the report of the sidecar.
func (m *team) testLostGate(t *testing.T) {
	gate := cluster.SidecarConfig{Session: cluster.InstalledSession()}
	gate.Session.Grace = 0
	s := m.startScene(t, "lost-gate", ending{policy: timed, gate: gate})

	inTurn(killSidecar, killServer)(s)

	s.job.requireExit(exitLost)
	s.await("the scope is blocked", func() bool { return strings.Contains(s.MustRun("blocked"), s.scope) })
	s.queueNext(s.scope).requireExit(exitBlocked)
}

func (m *team) testHistoryOfSilentJob(t *testing.T) {
	s := m.startScene(t, "silent", ending{policy: checked, gate: cluster.SidecarConfig{Session: guideSession()}})

	cutLink(s)

	s.await("the scope is blocked", func() bool { return strings.Contains(s.MustRun("blocked"), s.scope) })
	history := s.MustRun("effects", "--scope", s.scope)
	require.Contains(t, history, "ssh-link-down")
	require.Equal(t, 1, strings.Count(history, "bash"), history)
	require.Contains(t, s.MustRun("explain", s.scope), "lost its ssh link to node")
}

// testKilledWatchdog shows the exception that the guarantees name, and that these tests can see an overlap.
func (m *team) testKilledWatchdog(t *testing.T) {
	s := m.startScene(t, "watchdog-killed", ending{})
	require.Equal(t, 1, s.signalAll(syscall.SIGKILL, watchdog))
	killJob(s)

	s.queueNext(s.scope).requireExit(0)

	s.await("the command takes another step", func() bool { return s.readLastTime("steps").After(s.readLastTime("next")) })
}
