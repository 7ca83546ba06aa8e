package via_test

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/ownnet"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

const (
	waitTimeout = 2 * time.Minute
	blockTime   = 8 * time.Second

	// The beginnings of scopes, by their policy.
	free     = "acme/workflow-group:"
	timed    = "acme/environment:timed-"
	checked  = "acme/environment:checked-"
	confined = "acme/environment:confined-"

	exitUsage       = 2
	exitSuperseded  = 114
	exitLost        = 115
	exitUnreachable = 116
	exitRefused     = 117
	exitBlocked     = 118
)

// team is an authority, and a node for the jobs that compete with those of a laptop.
type team struct {
	*fixture.Stack
	other   *cluster.Sidecar
	laptops atomic.Int32
}

// startTeam returns nil in the process that runs the test again in namespaces of its own.
func startTeam(t *testing.T) *team {
	if !ownnet.Enter(t) {
		return nil
	}
	ownnet.CoverFolders(t)
	require.NoError(t, os.Mkdir("/run/sshd", 0o755))
	rules := []any{
		map[string]any{"match": timed + "*", "reopen_after": blockTime.String(), "reopen_covers": "interruptions"},
		map[string]any{"match": confined + "*", "confine": "required"},
		map[string]any{"match": free + "replaced", "supersede_timeout": "2s"},
	}
	s := fixture.Start(t, cluster.Serving{Policy: map[string]any{"version": 1, "rules": rules}})
	return &team{Stack: s, other: s.StartSidecar(cluster.SidecarConfig{Node: "other", Session: cluster.LongSession()})}
}

// runSideBySide runs subtests that mostly wait.
func runSideBySide(t *testing.T, tests map[string]func(*testing.T)) {
	var running sync.WaitGroup
	for name, test := range tests {
		running.Go(func() { t.Run(name, test) })
	}
	running.Wait()
}

// laptop is a network without a sidecar. Its ssh destination "gate" leads to a node of its own.
type laptop struct {
	*fixture.Stack
	t       *testing.T
	other   *cluster.Sidecar
	gate    *cluster.Sidecar
	dir     string
	network string
	cable   string // the interface on the side of the gate
}

// guideSession has the times of docs/guides/via.md.
func guideSession() cluster.Session {
	times := cluster.InstalledSession()
	times.TTL = time.Minute
	times.UncertainAfter = 45 * time.Second
	times.Margin = 10 * time.Second
	return times
}

func (m *team) addLaptop(t *testing.T, gate cluster.SidecarConfig) *laptop {
	number := m.laptops.Add(1)
	l := &laptop{Stack: m.Clone(t), t: t, other: m.other, network: fmt.Sprint("laptop", number), cable: fmt.Sprint("near", number)}
	l.dir = filepath.Join(m.Dir, l.network)
	require.NoError(t, os.MkdirAll(l.dir+"/bin", 0o755))
	gate.Node = fmt.Sprint("gate", number)
	gate.Session = cmp.Or(gate.Session, cluster.InstalledSession())
	l.gate = l.StartSidecar(gate)
	l.runScript(fmt.Sprintf(networkScript, l.network, l.cable, number))
	l.runScript(fmt.Sprintf(sshScript, number, l.Bin, l.gate.Socket, fixture.FindProgram(t, "ssh")))
	sshd, err := cluster.Start(cluster.Command{Name: "sshd", Path: "/usr/sbin/sshd", Args: []string{"-De", "-f", l.dir + "/sshd_config"}, Dir: l.dir})
	require.NoError(t, err)
	t.Cleanup(func() {
		_ = sshd.Kill()
		l.signalAll(syscall.SIGKILL, "")
	})
	l.await("sshd listens", func() bool { return strings.Contains(sshd.Tail(), "listening") })
	return l
}

const networkScript = `
ip netns add %[1]s
ip link add %[2]s type veth peer name far netns %[1]s
ip addr add 10.77.%[3]d.1/24 dev %[2]s
ip link set %[2]s up
ip -n %[1]s addr add 10.77.%[3]d.2/24 dev far
ip -n %[1]s link set far up
ip -n %[1]s link set lo up
`

// sshScript sets up the restricted key of the guide. Its login prints a text, as some do.
const sshScript = `
ssh-keygen -q -t ed25519 -N '' -f key
echo "restrict,command=\"forgeyard via-serve\" $(cat key.pub)" >authorized_keys
echo "* $(cat key.pub)" >known_hosts
echo 'printf "Welcome\nno new line"' >login
cat >sshd_config <<END
ListenAddress 10.77.%[1]d.1:22
HostKey $PWD/key
AuthorizedKeysFile $PWD/authorized_keys
PidFile none
StrictModes no
SetEnv PATH=%[2]s:/usr/bin:/bin FORGEYARD_SOCKET=%[3]s HOME=$PWD BASH_ENV=$PWD/login LAPTOP=$PWD
END
cp login .bashrc
cat >ssh_config <<END
Host gate
HostName 10.77.%[1]d.1
User root
IdentityFile $PWD/key
UserKnownHostsFile $PWD/known_hosts
END
printf '#!/bin/sh\nexec %[4]s -F %%s "$@"\n' "$PWD/ssh_config" >bin/ssh
chmod +x bin/ssh
`

func (l *laptop) runScript(script string) {
	l.t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = l.dir
	code, out := fixture.Run(cmd)
	require.Zero(l.t, code, out)
}

func (l *laptop) await(what string, isDone func() bool) {
	l.t.Helper()
	require.True(l.t, poll.Until(waitTimeout, 100*time.Millisecond, isDone), "timeout until %s", what)
}

// listen opens a port in the network of the laptop.
func (l *laptop) listen(address string) net.Listener {
	listener, err := ownnet.OpenIn("/run/netns/"+l.network, func() (net.Listener, error) { return net.Listen("tcp", address) })
	require.NoError(l.t, err)
	l.t.Cleanup(func() { listener.Close() })
	return listener
}

// dropPackets drops all packets on the link, both ways, until heal is called.
func (l *laptop) dropPackets() (heal func()) {
	const rules = `nft 'add table inet %[1]s; add chain inet %[1]s in { type filter hook input priority 0; }; add rule inet %[1]s in iifname %[2]s drop'`
	inside := "ip netns exec " + l.network + " "
	l.runScript(fmt.Sprintf(rules, l.network, l.cable) + "\n" + inside + fmt.Sprintf(rules, l.network, "far"))
	remove := "nft delete table inet " + l.network + "\n"
	return func() { l.runScript(remove + inside + remove) }
}

// listProcesses returns the processes on both sides of the link whose command line has a text.
func (l *laptop) listProcesses(text string) (pids []int) {
	dirs, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range dirs {
		isOurs := slices.Contains(strings.Split(poll.ReadText(dir+"/environ"), "\x00"), "LAPTOP="+l.dir)
		if isOurs && strings.Contains(strings.ReplaceAll(poll.ReadText(dir+"/cmdline"), "\x00", " "), text) {
			pid, _ := strconv.Atoi(filepath.Base(dir))
			pids = append(pids, pid)
		}
	}
	return pids
}

// Texts for listProcesses.
const (
	sshClient = "ssh -F"
	watchdog  = "via-watchdog"
	stepper   = "bash steps.sh"
)

func (l *laptop) signalAll(s syscall.Signal, text string) (count int) {
	pids := l.listProcesses(text)
	for _, pid := range pids {
		_ = syscall.Kill(pid, s)
	}
	return len(pids)
}

// signalServer spares ssh, whose command line also names the server.
func (l *laptop) signalServer(s syscall.Signal) {
	clients := l.listProcesses(sshClient)
	servers := slices.DeleteFunc(l.listProcesses("forgeyard via-serve"), func(pid int) bool { return slices.Contains(clients, pid) })
	require.NotEmpty(l.t, servers)
	for _, pid := range servers {
		require.NoError(l.t, syscall.Kill(pid, s))
	}
}

// job is a process with a log.
type job struct {
	*cluster.Process
	l *laptop
}

var jobCount atomic.Int32

func (l *laptop) start(c cluster.Command) job {
	c.Name = fmt.Sprint("job", jobCount.Add(1))
	c.Dir = l.dir
	c.Env = append(c.Env, "PATH="+l.dir+"/bin:"+l.Bin+":"+os.Getenv("PATH"))
	c.Prepare = func(cmd *exec.Cmd) { cmd.Dir = l.dir }
	p, err := cluster.Start(c)
	require.NoError(l.t, err)
	l.t.Cleanup(func() {
		_ = p.Kill()
		if l.t.Failed() {
			l.t.Logf("%v:\n%s", c.Args, poll.ReadText(p.Log))
		}
	})
	return job{Process: p, l: l}
}

// startHere starts a program on the laptop.
func (l *laptop) startHere(env []string, program string, args ...string) job {
	env = append(env, "LAPTOP="+l.dir, "FORGEYARD_SOCKET="+l.dir+"/none")
	return l.start(cluster.Command{Path: program, Args: args, Env: env, Network: "/run/netns/" + l.network})
}

func (l *laptop) startVia(args ...string) job {
	return l.startHere(nil, l.Forgeyard(), append([]string{"run", "--via", "gate"}, args...)...)
}

func (l *laptop) startOnOther(args ...string) job {
	return l.start(cluster.Command{Path: l.Forgeyard(), Args: append([]string{"run"}, args...), Env: []string{"FORGEYARD_SOCKET=" + l.other.Socket}})
}

func (j job) signal(s syscall.Signal) { require.NoError(j.l.t, syscall.Kill(j.PID(), s)) }

// requireExit returns the log of the job.
func (j job) requireExit(want int) string {
	j.l.t.Helper()
	select {
	case <-j.Gone():
	case <-time.After(waitTimeout):
		require.Fail(j.l.t, "the job has not ended")
	}
	code := 0
	if exit, isExit := j.Err().(*exec.ExitError); isExit {
		code = exit.ExitCode()
	}
	log := poll.ReadText(j.Log)
	require.Equal(j.l.t, want, code, log)
	return log
}

func (l *laptop) read(name string) string { return poll.ReadText(filepath.Join(l.dir, name)) }

func (l *laptop) write(name, text string) {
	require.NoError(l.t, os.WriteFile(filepath.Join(l.dir, name), []byte(text), 0o755))
}

func (l *laptop) awaitFile(name string) {
	l.t.Helper()
	l.await("the file "+name+" is written", func() bool { return strings.HasSuffix(l.read(name), "\n") })
}

// readLastTime returns the last of the times in a file. Each line has the seconds since 1970.
func (l *laptop) readLastTime(name string) time.Time {
	lines := strings.Fields(l.read(name))
	require.NotEmpty(l.t, lines)
	seconds, err := strconv.ParseFloat(lines[len(lines)-1], 64)
	require.NoError(l.t, err)
	return time.UnixMicro(int64(seconds * 1e6))
}

func (l *laptop) isWaiting(scope string) bool {
	return strings.Contains(l.MustRun("waiters", "--scope", scope), scope)
}

// stepScript has a grandchild that writes the time of each step to the file "steps", until the file "finish" exists.
const stepScript = `
[ "$1" = obeys ] || trap "" TERM
echo $FORGEYARD_EPOCH >epoch
mkfifo never
until [ -e finish ]; do echo $EPOCHREALTIME >>steps; read -t 0.05 <>never; done &
wait
`

// startSteps returns when the command runs. Unless it obeys, it ignores TERM.
func (l *laptop) startSteps(obeys bool, flags ...string) job {
	l.write("steps.sh", stepScript)
	command := []string{"--wait", "1m", "--", "bash", "steps.sh"}
	if obeys {
		command = append(command, "obeys")
	}
	j := l.startVia(slices.Concat(flags, command)...)
	l.awaitFile("steps")
	return j
}

// queueNext returns a job on the other node that writes the time of its start to the file "next".
func (l *laptop) queueNext(scope string, flags ...string) job {
	return l.startOnOther(slices.Concat([]string{"--scope", scope, "--wait", "5m"}, flags, []string{"--", "bash", "-c", "echo $EPOCHREALTIME >next"})...)
}

// measureGap returns the time from the last step of the laptop's command to the time in a file.
func (l *laptop) measureGap(file, command string) time.Duration {
	l.awaitFile(file)
	l.await("the command has ended", func() bool { return len(l.listProcesses(command)) == 0 })
	return l.readLastTime(file).Sub(l.readLastTime("steps"))
}
