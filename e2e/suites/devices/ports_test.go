package devices_test

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	"github.com/forgeyard/concurrency/e2e/internal/unit"
	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/client"
)

// serialBoard is a pty behind a symbolic link, as in /dev/serial/by-id. The test keeps its line open, as a console
// server does.
type serialBoard struct {
	t        *testing.T
	link     string
	line     *os.File
	received *bufio.Scanner
}

// plugIn gives the board a new pty.
func (b *serialBoard) plugIn() {
	b.t.Helper()
	board, line := openPty(b.t)
	b.line, b.received = line, bufio.NewScanner(board)
	require.NoError(b.t, line.Chmod(0o666))
	require.NoError(b.t, os.Symlink(line.Name(), b.link+".new"))
	require.NoError(b.t, os.Rename(b.link+".new", b.link))
}

// readUntil returns the lines that the board receives before this one.
func (b *serialBoard) readUntil(last string) (lines []string) {
	b.t.Helper()
	for b.received.Scan() {
		if b.received.Text() == last {
			return lines
		}
		lines = append(lines, b.received.Text())
	}
	require.Fail(b.t, "the line is closed", "%v", b.received.Err())
	return nil
}

// readAll returns the lines that the board has received and that were not read yet.
func (b *serialBoard) readAll() []string {
	b.t.Helper()
	_, err := fmt.Fprintln(b.line, "end of the test's read")
	require.NoError(b.t, err)
	return b.readUntil("end of the test's read")
}

// portLab has the boards rack-1 to rack-4. All have the same relay, and rack-4 is not plugged in.
type portLab struct {
	*lab
	dev     string // has the links tty1 to tty4, and relay
	boards  map[int]*serialBoard
	relay   *serialBoard
	devices []map[string]any
}

// forEachUser runs a test with sidecars and jobs of root, and of an ordinary user.
func forEachUser(t *testing.T, policy map[string]any, test func(*testing.T, *portLab)) {
	exectest.NeedNamespaces(t)
	for _, user := range []string{"root", "user"} {
		t.Run(user, func(t *testing.T) {
			t.Parallel()
			l := startPortLab(t, policy)
			if user != "root" {
				l.dropRoot()
			}
			test(t, l)
		})
	}
}

func startPortLab(t *testing.T, policy map[string]any) *portLab {
	t.Helper()
	l := &portLab{dev: shortdir.New(t), boards: map[int]*serialBoard{}}
	exectest.Open(t, l.dev, 0o777)
	l.relay = &serialBoard{t: t, link: l.dev + "/relay"}
	l.relay.plugIn()
	for n := 1; n <= 4; n++ {
		l.boards[n] = &serialBoard{t: t, link: fmt.Sprint(l.dev, "/tty", n)}
		if n < 4 {
			l.boards[n].plugIn()
		}
		l.devices = append(l.devices, phoneEntry(n, "tty", l.boards[n].link, "relay", l.relay.link))
	}
	l.devices[1]["labels"].(map[string]any)["relay"] = l.relay.line.Name() // another spelling
	l.devices[2]["labels"].(map[string]any)["log"] = os.DevNull
	l.lab = startLab(t, cluster.Serving{Policy: policy}, l.devices...)
	return l
}

// dropRoot makes the sidecars and commands that start from now on run as the user nobody.
func (l *portLab) dropRoot() {
	wrappers := shortdir.New(l.t)
	exectest.Open(l.t, wrappers, 0o755)
	for name, asNobody := range map[string][]string{
		"forgeyard":         {"setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "--pdeathsig=keep"},
		"forgeyard-sidecar": unit.FormatCommand(l.t, unit.Sidecar, "nobody"),
	} {
		exectest.Write(l.t, filepath.Join(wrappers, name), fmt.Appendf(nil, `#!/bin/bash
[ "$(id -u)" = 0 ] || exec %[1]s "$@"
chown -R 65534:65534 %[2]s 2>/dev/null
exec %[3]s %[1]s "$@"
`, exectest.CopyForAll(l.t, filepath.Join(l.Bin, name), 0o755), l.Dir, defaultpath.CommandLine(asNobody...)))
	}
	l.Bin = wrappers
	// The boards are tied to no node, and this user has no forgeyard-enter for the default fence.
	l.Env = append(l.Env, "PATH="+wrappers+":"+os.Getenv("PATH"), "FORGEYARD_LOCK_ONLY=true")
}

// formatPrelude defines `send FILE TEXT`, which prints whether it could open the file.
func (l *portLab) formatPrelude() string {
	return "cd " + l.dev + `; send() { if { echo "$2" >"$1"; } 2>/dev/null; then echo sent; else echo denied; fi; }; export -f send` + "\n"
}

// runSteps runs a script outside any run, as the user of the sidecar, and returns its output.
func (l *portLab) runSteps(on *cluster.Sidecar, script string) string {
	l.t.Helper()
	cmd := l.JobCommand(on)
	cmd.Path, cmd.Args = "/bin/bash", []string{"bash", "-ec", l.formatPrelude() + script}
	socket, err := os.Stat(on.Socket)
	require.NoError(l.t, err)
	uid := socket.Sys().(*syscall.Stat_t).Uid // the group of root and of nobody has the same id
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: uid}}
	out, err := cmd.Output()
	if failed, isExit := err.(*exec.ExitError); isExit {
		require.NoError(l.t, err, "%s", failed.Stderr)
	}
	require.NoError(l.t, err)
	return strings.Join(strings.Fields(string(out)), " ")
}

func (j *job) requireLines(want ...string) {
	j.t.Helper()
	var got []string
	for range want {
		got = append(got, j.nextLine())
	}
	require.Equal(j.t, want, got)
}

// letContinue lets the script pass a `read`.
func (j *job) letContinue() {
	j.t.Helper()
	_, err := fmt.Fprintln(j.in)
	require.NoError(j.t, err)
}

func TestPorts_ConfinedJobReachesOnlyItsOwnBoards(t *testing.T) {
	t.Parallel()
	forEachUser(t, nil, func(t *testing.T, l *portLab) {
		node := l.startNode(cluster.SidecarConfig{Node: "lab"})
		other := l.startJob(node, l.formatPrelude()+"send tty2 holder-2", "--confine", "--scope", "acme/device:rack-2")
		other.requireLines("sent")
		j := l.startJob(node, l.formatPrelude()+`
			nested() { forgeyard run --wait 2m --scope acme/device:rack-$1 -- bash -c "send tty$1 nested-$1; send tty1 nested-1"; }
			send tty1 holder-1; send relay shared; send /dev/null no-port
			send tty2 foreign; send "$(readlink tty2)" foreign; send tty3 foreign
			nested 3; send tty3 former; read
			while [ -c tty4 ]; do sleep 0.05; done; send tty4 foreign; read
			while [ -c tty2 ]; do sleep 0.05; done; send tty2 foreign; read
			send tty3 foreign; nested 4; send tty4 former`, "--confine", "--scope", "acme/device:rack-1")
		j.requireLines("sent", "sent", "sent", "denied", "denied", "denied", "sent", "sent", "denied")
		require.Equal(t, []string{"holder-2"}, l.boards[2].readAll())

		for _, n := range []int{4, 2} { // one appears, and one comes back under another name
			l.boards[n].plugIn()
			j.letContinue()
			j.requireLines("denied")
		}
		require.NoError(t, node.Kill())
		require.NoError(t, node.Restart(t.Context()))
		j.letContinue()
		j.requireLines("denied", "sent", "sent", "denied")
		j.finish()
		other.finish()

		require.Equal(t, []string{"holder-1", "nested-1", "nested-1"}, l.boards[1].readAll())
		require.Empty(t, l.boards[2].readAll())
		require.Equal(t, []string{"nested-3"}, l.boards[3].readAll())
		require.Equal(t, []string{"nested-4"}, l.boards[4].readAll())
		require.Equal(t, []string{"shared"}, l.relay.readAll())
	})
}

func TestPorts_ConfinedJobDoesNotStartIfAPortStaysUncovered(t *testing.T) {
	t.Parallel()
	forEachUser(t, nil, func(t *testing.T, l *portLab) {
		node := l.startNode(cluster.SidecarConfig{Node: "lab"})
		const run = `forgeyard run --confine --wait 2m --scope acme/device:rack-1 -- bash -c "send tty1 job; send tty2 foreign"`
		const withoutMounts = `unshare --map-current-user --keep-caps sh -c 'echo 0 >/proc/sys/user/max_mnt_namespaces; exec "$@"' sh `
		output := l.runSteps(node, withoutMounts+run+` 2>&1 || echo "code $?"; `+run)
		require.Regexp(t, `was not started: the job can open .* the port of another device.* user.max_mnt_namespaces.* code 117 sent denied$`, output)
		require.Empty(t, l.boards[2].readAll())
	})
}

func TestPorts_EveryDeviceOfTheJobStaysOpen(t *testing.T) {
	t.Parallel()
	forEachUser(t, nil, func(t *testing.T, l *portLab) {
		node := l.startNode(cluster.SidecarConfig{Node: "lab"})
		const tryAll = ` -- bash -c 'send tty1 job; send tty2 job; send tty3 foreign'`
		for _, script := range []string{
			`forgeyard run --confine --wait 2m --any serial=P8-1 --any serial=P8-2` + tryAll,
			`forgeyard run --wait 2m --scope acme/device:rack-1 -- forgeyard run --confine --wait 2m --scope acme/device:rack-2` + tryAll,
			`eval "$(forgeyard acquire --wait 2m --for 1h --scope acme/device:rack-1)"
			 eval "$(forgeyard acquire --wait 2m --for 1h --scope acme/device:rack-2)"
			 forgeyard run --confine --scope acme/environment:test` + tryAll + `; forgeyard release`,
		} {
			require.Equal(t, "sent sent denied", l.runSteps(node, script), script)
		}
		require.Empty(t, l.boards[3].readAll())
	})
}

func TestPorts_RunningJobFollowsTheInventory(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	l := startPortLab(t, nil)
	node := l.startNode(cluster.SidecarConfig{Node: "lab"})
	added := &serialBoard{t: t, link: l.dev + "/tty5"}
	added.plugIn()
	j := l.startJob(node, l.formatPrelude()+"send tty5 unlisted; read; send tty5 foreign", "--confine", "--scope", "acme/device:rack-1")
	j.requireLines("sent")

	require.NoError(t, l.Authority.Reconfigure("devices", append(l.devices, phoneEntry(5, "tty", added.link))))
	l.awaitStates("held free free free free")
	next := l.startJob(node, l.formatPrelude()+"send tty5 holder-5", "--scope", "acme/device:rack-5")
	next.requireLines("sent")
	j.letContinue()
	j.requireLines("denied")
	j.finish()
	next.finish()
	require.Equal(t, []string{"unlisted", "holder-5"}, added.readAll())
}

// leaveTool acquires rack-1, and leaves a tool that writes to it, with this command prefix. It ends with the
// lab's folder of links, and prints its pid.
func leaveTool(prefix string) string {
	return `eval "$(forgeyard acquire --wait 2m --for 1h --scope acme/device:rack-1)"
		exec 3>tty1
		` + prefix + ` sh -c 'while [ -e relay ] && echo stale >&3; do sleep 0.05 3>&-; done' >/dev/null 2>&1 &
		exec 3>&-; echo $!
	`
}

// requireNextJobAlone checks that rack-1 receives nothing else while a job has it.
func (l *portLab) requireNextJobAlone(next *job) {
	l.t.Helper()
	next.requireLines("sent", "sent")
	next.finish()
	l.boards[1].readUntil("begin")
	require.Equal(l.t, []string{"end"}, l.boards[1].readAll())
}

func (l *portLab) startNextJob(on *cluster.Sidecar) *job {
	return l.startJob(on, l.formatPrelude()+"send tty1 begin; sleep 0.5; send tty1 end", "--scope", "acme/device:rack-1")
}

func TestPorts_FormerHolderSendsNothingToTheNextJob(t *testing.T) {
	t.Parallel()
	free := map[string]any{"version": 1, "rules": []any{map[string]any{"match": "acme/*", "on_unclean_end": "free"}}}
	for name, policy := range map[string]map[string]any{"reset": nil, "free": free} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			forEachUser(t, policy, func(t *testing.T, l *portLab) {
				node := l.startNode(cluster.SidecarConfig{Node: "lab"})
				otherNode := l.startNode(cluster.SidecarConfig{Node: "lab-2"})
				l.runSteps(node, leaveTool("")+"forgeyard release")
				l.boards[1].readUntil("stale")
				l.requireNextJobAlone(l.startNextJob(node))

				epoch := strings.Fields(l.runSteps(node, leaveTool("")+"echo $FORGEYARD_EPOCH"))[1]
				l.boards[1].readUntil("stale")
				l.MustRun("force-release", "acme/device:rack-1", "--epoch", epoch, "--reason", "forgotten")
				l.requireNextJobAlone(l.startNextJob(otherNode))
			})
		})
	}
}

func TestPorts_UnprovenProcessIsNamedAndAwaited(t *testing.T) {
	t.Parallel()
	forEachUser(t, nil, func(t *testing.T, l *portLab) {
		node := l.startNode(cluster.SidecarConfig{Node: "lab"})
		pid, err := strconv.Atoi(l.runSteps(node, leaveTool("env -i")+"forgeyard release"))
		require.NoError(t, err)
		named := fmt.Sprintf("sh (%d) on %s", pid, l.boards[1].link)
		l.awaitOutput("Its job has finished, but it waits for the end of "+named, "explain", "acme/device:rack-1")
		l.awaitOutput("it waits for the end of "+named, "devices")
		require.NoError(t, node.Kill())
		require.NoError(t, node.Restart(t.Context()))
		l.awaitOutput("waits for the end of "+named, "sidecar", "status", "--socket", node.Socket, "-o", "json")
		next := l.startNextJob(node)
		next.awaitQueued()
		require.Empty(t, l.readResets())

		require.NoError(t, syscall.Kill(pid, syscall.SIGKILL), "the sidecar has not signalled it")
		l.requireNextJobAlone(next)
	})
}

// awaitOutput repeats a command until it prints a text.
func (l *portLab) awaitOutput(text string, args ...string) {
	l.t.Helper()
	l.waitUntil(fmt.Sprint(args, " prints ", text), func() bool {
		_, out := l.RunAsOperator(args...) // it fails while the sidecar starts
		return strings.Contains(out, text)
	})
}

func TestPorts_ClientThatKeepsThePortIsAwaited(t *testing.T) {
	t.Parallel()
	l := startPortLab(t, nil)
	node := l.StartSidecar(cluster.SidecarConfig{Node: "lab", Session: cluster.LongSession()})
	c, err := client.Dial(node.Socket)
	require.NoError(t, err)
	defer c.Close()
	device, err := scope.Parse("acme/device:rack-1")
	require.NoError(t, err)
	hold, err := c.Acquire(t.Context(), device)
	require.NoError(t, err)

	_, err = hold.Release(t.Context())
	require.NoError(t, err, "the caller does not wait for itself")
	named := fmt.Sprintf("(%d) on %s", os.Getpid(), l.boards[1].link)
	l.awaitOutput(named, "explain", device.String())
	require.Contains(t, poll.ReadText(node.Log), named)
	require.NoError(t, l.boards[1].line.Close())
	l.awaitStates("free free free free")
}

func TestDevices_ShowAMissingPortAndFailedJobs(t *testing.T) {
	t.Parallel()
	board := &serialBoard{t: t, link: shortdir.New(t) + "/tty"}
	board.plugIn()
	l := startLab(t, cluster.Serving{}, phoneEntry(1, "tty", board.link))
	node := l.startNode(cluster.SidecarConfig{Node: "lab-1"})
	isShown := func(text string) bool { return strings.Contains(l.MustRun("devices"), text) }
	note := "its port " + board.link + " is missing"
	require.False(t, isShown(note))

	require.NoError(t, os.Remove(board.link))
	l.waitUntil("the port is shown as missing", func() bool { return isShown(note) })
	require.Equal(t, "free", l.deviceStates())
	l.runForgeyard(node, 0, "run", "--any", "model=pixel8", "--wait", "2m", "--", "true")
	l.runForgeyard(node, 1, "run", "--any", "model=pixel8", "--wait", "2m", "--", "false")
	l.waitUntil("the failed job is shown", func() bool { return isShown("1 of 2") })
	require.True(t, isShown(note))

	board.plugIn()
	l.waitUntil("the port is back", func() bool { return !isShown(note) })
}
