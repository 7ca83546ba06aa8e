package runners_test

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// This file tests how the `run:` steps of the Action join its network. actionpost_test.go has the end of that.

// stepFunctions are for a step. send writes a text over TCP and UDP. where prints whether the step is fenced.
const stepFunctions = `
send() { curl -sm 20 -d "$1" "$SERVER" || echo "$1 has failed"; bash -c 'printf %s "$0" >"/dev/udp/127.0.0.1/$UDP_PORT"' "$1"; }
where() { if [ "$(readlink /proc/self/ns/net)" = "$RUNNER_NETWORK" ]; then echo "$1 is outside"; else echo "$1 is inside"; fi; }
await() { until [ -s "$CODE" ]; do sleep 0.1; done; }
`

// stepUser is a way in which a step joins.
type stepUser struct {
	isRoot bool
	// flags are those of setpriv.
	flags []string
}

var (
	asRoot    = stepUser{isRoot: true}
	asJobUser = stepUser{flags: []string{"--clear-groups"}}
	// cannotFence would lose a group without forgeyard-enter.
	cannotFence = stepUser{flags: []string{"--groups", "1", "--no-new-privs"}}

	// The last two get a user namespace.
	stepUsers = map[string]stepUser{
		"root":                  asRoot,
		"user":                  asJobUser,
		"root-of-a-container":   {isRoot: true, flags: []string{"--bounding-set", "-sys_admin,-net_admin,-sys_ptrace"}},
		"user-without-entrance": {flags: []string{"--clear-groups", "--no-new-privs"}},
	}
)

func (u stepUser) formatLauncher() []string {
	if u.isRoot {
		return append([]string{"setpriv"}, u.flags...)
	}
	return append([]string{"setpriv", "--reuid", jobUser, "--regid", "nogroup"}, u.flags...)
}

// stepJob is a job whose steps can use stepFunctions.
type stepJob struct {
	*job
	team       *team
	user       stepUser
	scope      string
	takeWrites func() []string
	datagrams  net.PacketConn
}

func newStepTeam(t *testing.T, installed release) *team {
	return newTeamWithPolicy(t, installed, freeCancelsPolicy()).withRunner(t, cluster.SidecarConfig{Session: longSession})
}

func (m *team) newStepJob(t *testing.T, user stepUser) *stepJob {
	t.Helper()
	j := &stepJob{job: m.newJob(t), team: m, user: user}
	j.scope = "acme/environment:" + filepath.Base(j.dir)
	j.launcher = user.formatLauncher()
	j.takeWrites = j.startServer()
	var err error
	j.datagrams, err = net.ListenPacket("udp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { j.datagrams.Close() })
	network, err := os.Readlink("/proc/self/ns/net")
	require.NoError(t, err)
	j.writeFile("functions", stepFunctions)
	j.writeFile("code", "") // so that every user can read it
	j.env = append(j.env, "S="+j.scope, "RUNNER_NETWORK="+network, fmt.Sprint("UDP_PORT=", j.datagrams.LocalAddr().(*net.UDPAddr).Port))
	return j
}

// takeDatagrams returns all that have arrived.
func (j *stepJob) takeDatagrams() (texts []string) {
	const last = "the last one"
	_, err := j.datagrams.WriteTo([]byte(last), j.datagrams.LocalAddr())
	require.NoError(j.t, err)
	require.NoError(j.t, j.datagrams.SetReadDeadline(time.Now().Add(waitTimeout)))
	for buffer := make([]byte, 100); ; {
		size, _, err := j.datagrams.ReadFrom(buffer)
		require.NoError(j.t, err)
		if string(buffer[:size]) == last {
			return texts
		}
		texts = append(texts, string(buffer[:size]))
	}
}

func withFunctions(script string) string { return `. "$HOME/functions"` + "\n" + script }

func useAction(with inputs) keys { return keys{"uses": "./github-action", "with": with} }

// startUnderAct takes steps of a workflow. A string is a `run:` step.
func (j *stepJob) startUnderAct(steps ...any) *stepJob {
	all := []any{keys{"uses": "actions/checkout@v4"}}
	for _, step := range steps {
		if script, isScript := step.(string); isScript {
			step = keys{"run": withFunctions(script)}
		}
		all = append(all, step)
	}
	j.writeYAML("repo/.github/workflows/deploy.yml", keys{"on": "push", "jobs": keys{"deploy": keys{"runs-on": "self-hosted", "steps": all}}})
	j.createRepository("github-action")
	j.giveToUser()
	j.runAct()
	return j
}

// startUnderWorker keeps the comments with which a script begins.
func (j *stepJob) startUnderWorker(uses []inputs, scripts ...string) *stepJob {
	for i, script := range scripts {
		comment := ""
		if strings.HasPrefix(script, "#") {
			comment, script, _ = strings.Cut(script, "\n")
		}
		scripts[i] = comment + "\n" + withFunctions(script)
	}
	j.giveToUser()
	j.startWorker(uses, scripts...)
	return j
}

func (j *stepJob) giveToUser() {
	if !j.user.isRoot {
		runShell(j.t, `chown -R `+jobUser+` "$1"`, j.dir)
	}
}

func (j *stepJob) requireLog(texts ...string) {
	j.t.Helper()
	for _, text := range texts {
		require.Contains(j.t, j.readLog(), text)
	}
}

// takeScopeAway returns when the next job has had it.
func (j *stepJob) takeScopeAway(scope string) {
	j.team.MustRun("force-release", scope, "--epoch", j.team.readEpoch(j.t, scope), "--reason", "test", "--accept-unreconciled")
	j.team.runForgeyard(j.t, j.team.other, 0, "run", "--lock-only", "--scope", scope, "--wait", "2m", "--", "true")
}

// With ends-with-job: false no step is stopped, so only the fence keeps its writes away.
func (j *stepJob) playLoss(scope string) {
	j.awaitLog("first is sent")
	require.Equal(j.t, []string{"first"}, j.takeWrites())
	var datagrams []string
	require.True(j.t, poll.Until(waitTimeout, pollInterval, func() bool {
		datagrams = j.takeDatagrams()
		return len(datagrams) > 0
	}))
	require.Equal(j.t, []string{"first"}, datagrams)
	j.takeScopeAway(scope)
	j.finishWork(0)
	require.False(j.t, j.awaitExit())
}

const (
	staleStep = `send first; echo "first is" sent; await; send stale`
	laterStep = `send later; echo "the later step has" run`
)

func (j *stepJob) requireNoStaleWrite() {
	j.t.Helper()
	j.requireLog("stale has failed", "later has failed", "the later step has run", "had ended before")
	require.Empty(j.t, j.takeWrites())
	require.Empty(j.t, j.takeDatagrams())
}

func TestI5_ActionStepLandsNoStaleWrite(t *testing.T) {
	t.Parallel()
	m := newStepTeam(t, thisRelease)
	for name, user := range stepUsers {
		t.Run("act/"+name, func(t *testing.T) {
			t.Parallel()
			j := m.newStepJob(t, user)
			later := keys{"if": "always()", "shell": "sh", "run": withFunctions(laterStep)}
			j.startUnderAct(useAction(inputs{"scope": j.scope, "ends-with-job": "false"}), staleStep, later)
			j.playLoss(j.scope)
			j.requireNoStaleWrite()
		})
	}
	for name, c := range map[string]struct {
		workerFlags []string
		// uses have @ for the scope that is lost.
		uses []inputs
	}{
		"container":         {[]string{"--container"}, []inputs{{"scope": "@"}}},
		"second-scope":      {nil, []inputs{{"scope": "@-other @"}}},
		"shared":            {nil, []inputs{{"scope": "@", "shared": "true"}}},
		"second-use":        {nil, []inputs{{"scope": "@-other"}, {"scope": "@"}}},
		"after-a-mere-lock": {nil, []inputs{{"scope": "acme/custom:lock"}, {"scope": "@"}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := m.newStepJob(t, asRoot)
			j.workerFlags = c.workerFlags
			for _, with := range c.uses {
				with["scope"] = strings.ReplaceAll(with["scope"], "@", j.scope)
				with["ends-with-job"] = "false"
			}
			j.startUnderWorker(c.uses, "# shell: sh -e\n"+staleStep, "# always\n"+laterStep)
			j.playLoss(j.scope)
			j.requireNoStaleWrite()
		})
	}
}

func TestAction_OnlyLocksAsBefore(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		command, sidecar release
		with             inputs
		variable         string
	}{
		"lock-only":             {thisRelease, thisRelease, inputs{"flags": "--lock-only"}, "A=1"},
		"variable":              {thisRelease, thisRelease, inputs{}, "FORGEYARD_LOCK_ONLY=true"},
		"scope-that-only-locks": {thisRelease, thisRelease, inputs{"scope": "acme/workflow-group:build"}, "A=1"},
		"previous-programs":     {previousRelease, previousRelease, inputs{}, "A=1"},
		"previous-command":      {previousRelease, thisRelease, inputs{"flags": "--lock-only"}, "A=1"},
		"previous-sidecar":      {thisRelease, previousRelease, inputs{}, "A=1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newStepTeam(t, c.sidecar)
			m.install(t, c.command)
			j := m.newStepJob(t, asJobUser)
			j.env = append(j.env, c.variable)
			if c.with["scope"] == "" {
				c.with["scope"] = j.scope
			}

			j.startUnderAct(useAction(c.with), `where step; send v41; echo "hook [$BASH_ENV]"`)

			require.True(t, j.awaitExit())
			j.requireLog("step is outside", "hook []", "is released")
			require.Equal(t, []string{"v41"}, j.takeDatagrams())
		})
	}
}

func TestAction_OnlyLocksBesideThePreviousEntrance(t *testing.T) {
	t.Parallel()
	m := newStepTeam(t, thisRelease)
	j := m.newStepJob(t, asJobUser)
	runShell(t, `mkdir "$3"; cp -p "$1/forgeyard" "$3"; cp --preserve=all "$2/forgeyard-enter" "$3"`,
		sharePrograms(t, thisRelease), sharePrograms(t, previousRelease), filepath.Join(m.Bin, "mixed"))
	j.env[0] = strings.Replace(j.env[0], "PATH=", "PATH="+filepath.Join(m.Bin, "mixed")+":", 1)

	require.True(t, j.startUnderWorker([]inputs{{"scope": j.scope}}, "where step").awaitExit())

	j.requireLog("step is outside", "no fence, because forgeyard-enter is older")
}

func TestAction_AcquiresNothingIfItCannotFence(t *testing.T) {
	t.Parallel()
	m := newStepTeam(t, thisRelease)
	j := m.newStepJob(t, cannotFence)

	require.False(t, j.startUnderAct(useAction(inputs{"scope": j.scope}), "where step").awaitExit())

	j.requireLog("the steps of this job cannot be fenced", "put --lock-only into the input flags", "exit status 117")
	require.NotContains(t, j.readLog(), "step is outside")
	require.NotContains(t, m.MustRun("leases", "--ended", "-o", "json"), j.scope)
}

func TestAction_FencesADeviceUnlessItIsTiedToItsNode(t *testing.T) {
	t.Parallel()
	const tied, untied = "acme/device:usb", "acme/device:networked"
	serving := cluster.Serving{More: keys{
		"devices": []keys{{"scope": tied, "nodes": []string{"runner"}}, {"scope": untied}},
		"policy":  keys{"rules": []keys{{"match": "acme/device:*", "on_unclean_end": "free"}}},
	}}
	m := newTeamWithPolicy(t, thisRelease, serving).withRunner(t, cluster.SidecarConfig{Node: "runner", Session: longSession})
	for name, c := range map[string]struct {
		scopes string
		user   stepUser
		want   string
	}{
		"tied":                   {tied, asJobUser, "step is outside"},
		"untied":                 {untied, asJobUser, "step is inside"},
		"both":                   {tied + " " + untied, asJobUser, "step is inside"},
		"tied-without-a-fence":   {tied, cannotFence, "step is outside"},
		"untied-without-a-fence": {untied, cannotFence, "cannot be fenced"},
	} {
		t.Run(name, func(t *testing.T) {
			j := m.newStepJob(t, c.user)

			hasSucceeded := j.startUnderWorker([]inputs{{"scope": c.scopes}}, "where step").awaitExit()

			j.requireLog(c.want)
			require.Equal(t, c.want != "cannot be fenced", hasSucceeded)
			m.requireFree(t, untied)
		})
	}
}

// The Action itself gives forgeyard-enter its capabilities, and lists the user.
func TestAction_KeepsSudoOnAHostedRunner(t *testing.T) {
	t.Parallel()
	findProgram(t, "sudo")
	m := newStepTeam(t, thisRelease)
	exectest.CoverEtc(t)
	require.NoError(t, os.WriteFile("/etc/sudoers", []byte("Defaults !syslog, !pam_acct_mgmt, !fqdn\n"+jobUser+" ALL=(root) NOPASSWD: ALL\n"), 0o440))
	j := m.newStepJob(t, asJobUser)
	runShell(t, `install -D -t "$2" "$1"/forgeyard*`, sharePrograms(t, thisRelease), filepath.Join(m.Bin, "built"))
	j.env[0] = strings.Replace(j.env[0], "PATH=", "PATH="+filepath.Join(m.Bin, "built")+":", 1)
	j.env = append(j.env, "RUNNER_ENVIRONMENT=github-hosted")

	j.startUnderWorker([]inputs{{"scope": j.scope}}, `sudo -nE bash -c '. "$0"; where "user $(id -u)"' "$HOME/functions"`)

	require.True(t, j.awaitExit())
	j.requireLog("user 0 is inside")
}

func TestActionStep_OutlastsARestartOfTheSidecar(t *testing.T) {
	t.Parallel()
	m := newStepTeam(t, thisRelease)
	j := m.newStepJob(t, asJobUser)
	j.startUnderWorker([]inputs{{"scope": j.scope}}, `send first; echo "first is" sent; await; send second`, "send third").awaitLog("first is sent")

	require.NoError(t, m.runner.Terminate(t.Context()))
	j.finishWork(0)
	require.NoError(t, m.runner.Restart(t.Context()))

	require.True(t, j.awaitExit())
	require.Equal(t, []string{"first", "second", "third"}, j.takeWrites())
	require.Equal(t, []string{"first", "second", "third"}, j.takeDatagrams())
}

// printProcess prints what a step must keep. The socket of the provider gives the job mounts of its own.
const printProcess = `#!/usr/bin/env python3
import ctypes, os, sys
death = ctypes.c_int()
ctypes.CDLL(None).prctl(2, ctypes.byref(death))
parent = open(f"/proc/{os.getppid()}/comm").read().strip()
leaked = [fd for fd in os.scandir("/proc/self/fd") if os.readlink(fd).startswith(("net:", "mnt:", "user:")) or os.readlink(fd) in ("/", os.getcwd())]
print("has", parent, death.value, os.path.basename(os.getcwd()), os.environ["odd-name"], os.getuid(), leaked)
print("mounts", "shared" if os.readlink("/proc/self/ns/mnt") == os.environ["RUNNER_MOUNTS"] else "own")
status = dict(line.split(":", 1) for line in open("/proc/self/status"))
print("may change the network:", int(status["CapEff"], 16) >> 12 & 1)
sys.exit(7)
`

func TestActionStep_KeepsItsProcess(t *testing.T) {
	t.Parallel()
	m := newTeamWithPolicy(t, thisRelease, freeCancelsPolicy())
	socket := filepath.Join(m.Bin, "console")
	console, err := net.Listen("unix", socket)
	require.NoError(t, err)
	t.Cleanup(func() { console.Close() })
	require.NoError(t, os.Chmod(socket, 0o666))
	m.runner = m.StartSidecar(cluster.SidecarConfig{Node: "runner", Session: longSession, Providers: []cluster.Provider{{Name: "console", URL: "unix://" + socket}}})
	mounts, err := os.Readlink("/proc/thread-self/ns/mnt")
	require.NoError(t, err)
	for name, user := range stepUsers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := m.newStepJob(t, user)
			j.env = append(j.env, "RUNNER_MOUNTS="+mounts)
			j.writeFile("repo/sub folder/print.py", printProcess)
			step := keys{"run": "exec ./print.py", "working-directory": "sub folder", "env": keys{"odd-name": "kept"}}

			require.False(t, j.startUnderAct(useAction(inputs{"scope": j.scope}), step).awaitExit())

			uid := 0
			if !user.isRoot {
				uid = 65534
			}
			j.requireLog(fmt.Sprintf("has act 0 sub folder kept %d []", uid), "mounts own", "may change the network: 0", "exit status 7")
			require.Equal(t, failure, m.awaitEnding(t, j.scope))
		})
	}
}

func TestActionStep_JoinsOnlyAsTheShellOfTheRunner(t *testing.T) {
	t.Parallel()
	j := newStepTeam(t, thisRelease).newStepJob(t, asJobUser)
	withShell := func(shell, script string) keys { return keys{"shell": shell, "run": withFunctions(script)} }
	j.writeFile("repo/child/action.yml", "runs: {using: node24, main: main.cjs}")
	j.writeFile("repo/child/main.cjs", `for (const shell of ["bash", "sh"])
		require("node:child_process").execFileSync(shell, ["-c", '. "$HOME/functions"; where ' + shell + "-of-uses"], {stdio: "inherit"})`)
	const confined = `bash -c 'grep -q forgeyard-confine /proc/net/unix' && echo "it is still" confined`

	j.startUnderAct(useAction(inputs{"scope": j.scope}),
		"where default",
		withShell("bash", "where bash"),
		withShell("sh", "where sh"),
		withShell("bash -el {0}", "where login"),
		withShell("/bin/bash -e {0}", `where by-path; echo "flags $-, hook [$BASH_ENV]"`),
		keys{"shell": "python3 {0}", "run": `import os; os.system("bash -c '. $HOME/functions; where below-python'")`},
		keys{"uses": "./child"},
		withShell("forgeyard run --lock-only --scope "+j.scope+" -- bash -e {0}", "where below-a-lock"),
		withShell("forgeyard run --confine --scope "+j.scope+" -- bash -e {0}", confined),
		`echo /usr/bin >>"$GITHUB_PATH"`,
		"where hidden-link")

	require.True(t, j.awaitExit())
	j.requireLog("default is inside", "| bash is inside", "| sh is inside", "login is inside", "by-path is inside", "flags ehB, hook []", "hidden-link is inside")
	j.requireLog("below-python is outside", "bash-of-uses is outside", "sh-of-uses is outside", "below-a-lock is outside", "it is still confined")
	require.NotContains(t, j.readLog(), "no fence")
}

func TestActionStep_KeepsAnOwnBashEnv(t *testing.T) {
	t.Parallel()
	m := newStepTeam(t, thisRelease)
	for _, level := range []string{"job", "step"} {
		t.Run(level, func(t *testing.T) {
			t.Parallel()
			j := m.newStepJob(t, asJobUser)
			j.writeFile("own.bash", withFunctions(`where "own file of $level"`))
			step := keys{"run": "bash -c true", "env": keys{"level": level}}
			if level == "job" {
				j.env = append(j.env, "BASH_ENV="+j.path("own.bash"))
			} else {
				step["env"].(keys)["BASH_ENV"] = j.path("own.bash")
			}

			require.True(t, j.startUnderAct(useAction(inputs{"scope": j.scope}), step).awaitExit())

			require.Equal(t, 2, strings.Count(j.readLog(), "own file of "+level+" is inside"), "the step and its child read it once")
			require.NotContains(t, j.readLog(), level+" is outside")
		})
	}
}

func TestActionStep_RunsForgeyardRun(t *testing.T) {
	t.Parallel()
	m := newStepTeam(t, thisRelease)
	for name, user := range stepUsers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := m.newStepJob(t, user)
			j.writeFile("repo/send.sh", "#!/bin/sh -e\n"+withFunctions(`curl -sf -d "$1" "$SERVER"`))

			j.startUnderAct(useAction(inputs{"scope": j.scope}), `
				forgeyard run --scope $S -- ./send.sh same
				forgeyard run --scope $S-other -- ./send.sh other
				forgeyard run --scope $S --confine -- ./send.sh confined
				forgeyard run --scope $S -- sh -c 'exit 3' || echo "exit code $?"`)

			require.True(t, j.awaitExit())
			j.requireLog("exit code 3")
			require.Equal(t, []string{"same", "other", "confined"}, j.takeWrites())
			require.Equal(t, success, m.awaitEnding(t, j.scope))
		})
	}
}

// The hold of the Action ends here, and its lease goes on.
func TestActionStep_KeepsItsNetworkWhileItsRunHasTheLease(t *testing.T) {
	t.Parallel()
	m := newStepTeam(t, thisRelease)
	j := m.newStepJob(t, asRoot)
	j.writeFile("repo/deploy.sh", "#!/bin/bash\n"+withFunctions(`exec >>deploy.log
		send first; echo "it has begun"; await
		until [ "$(forgeyard sidecar status -o json | grep -o "\"$S\"" | wc -l)" = 1 ]; do sleep 0.1; done
		send last`))
	j.startUnderWorker([]inputs{{"scope": j.scope}}, `exec forgeyard run --scope $S -- ./deploy.sh 2>run.log`)
	readOutput := func() string { return poll.ReadText(j.path("repo/deploy.log")) }
	require.True(t, poll.Until(waitTimeout, pollInterval, func() bool { return readOutput() != "" }))

	j.signal(syscall.SIGKILL)
	j.awaitExit()
	j.finishWork(0)

	j.awaitNoProcesses()
	require.Equal(t, "it has begun\n", readOutput())
	require.Equal(t, []string{"first", "last"}, j.takeWrites())
	require.Equal(t, []string{"first", "last"}, j.takeDatagrams())
}

func TestActionStep_ReachesTheProvidersOfEachUse(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	j := newSiteWithProviders(t).newJob(t)

	j.startWorker([]inputs{{"scope": staging}, {"scope": prod}}, functions+"put v41; talk v41")

	require.True(t, j.awaitExit())
	require.Contains(t, j.readLog(), "v41 has a token: true\nv41 is echoed\n")
}

func TestActionStep_DoesNotRunWithoutItsNetwork(t *testing.T) {
	t.Parallel()
	m := newStepTeam(t, thisRelease)
	j := m.newStepJob(t, asRoot)
	j.startUnderWorker([]inputs{{"scope": j.scope}}, work, "# always\nwhere later").awaitLog(holding)
	for pid, command := range j.listProcesses() {
		if strings.Contains(command, "fence-steps-in-background") {
			process, err := os.FindProcess(pid)
			require.NoError(t, err)
			require.NoError(t, process.Kill())
		}
	}
	j.finishWork(0)

	require.False(t, j.awaitExit())

	j.requireLog("this step does not run: the background process that fences the steps of this job is gone")
	require.NotContains(t, j.readLog(), "later is")
	require.Equal(t, failure, m.awaitEnding(t, j.scope))
}
