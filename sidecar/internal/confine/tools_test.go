//go:build linux

package confine

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/rights"
	"github.com/forgeyard/concurrency/sidecar/internal/process/sshmux"
	"github.com/forgeyard/concurrency/sidecar/internal/process/toolwrap"
)

const asNobody = "setpriv --reuid=65534 --regid=65534 --clear-groups "

// toolHost is a thread with a network and mounts of its own. It stands for the machine, or for a job.
type toolHost struct {
	t       *testing.T
	calls   chan func()
	program string
	env     []string
	folder  sshmux.Folder
	// first is the folder in /proc of the process or thread that has the rights of the job's start.
	first atomic.Value
}

func newToolHost(t *testing.T, program string, env []string) *toolHost {
	h := &toolHost{t: t, calls: make(chan func()), program: program, env: env}
	go h.serveThread()
	t.Cleanup(func() { close(h.calls) })
	var err error
	h.do(func() { err = unix.Unshare(unix.CLONE_NEWNET | unix.CLONE_NEWNS) })
	require.NoError(t, err)
	h.do(func() { err = unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, "") })
	require.NoError(t, err)
	return h
}

func (h *toolHost) serveThread() {
	runtime.LockOSThread() // the thread ends with this goroutine
	if unix.Gettid() == os.Getpid() {
		go h.serveThread() // /proc/self would show the namespaces of the main thread
		<-h.t.Context().Done()
		runtime.UnlockOSThread()
		return
	}
	for f := range h.calls {
		f()
	}
}

func (h *toolHost) do(f func()) {
	done := make(chan struct{})
	h.calls <- func() {
		defer close(done)
		f()
	}
	<-done
}

// newToolMachine returns the only host whose loopback is up. A server listens there on port 9000.
func newToolMachine(t *testing.T) *toolHost {
	exectest.NeedNamespaces(t)
	exectest.NeedPrograms(t, "lsof", "fuser", "ss", "netstat", "ping", "sudo")
	program := filepath.Join(t.TempDir(), "forgeyard-supervisor")
	out, err := exec.Command("go", "build", "-o", program, "../../cmd/forgeyard-supervisor").CombinedOutput()
	require.NoError(t, err, string(out))
	machine := newToolHost(t, exectest.CopyForAll(t, program, 0o755), []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin"})
	machine.requireSuccess("ip link set lo up")
	machine.listen("tcp4", ":9000")
	return machine
}

func (h *toolHost) listen(network, address string) net.Listener {
	var listener net.Listener
	var err error
	h.do(func() { listener, err = net.Listen(network, address) })
	require.NoError(h.t, err)
	h.t.Cleanup(func() { listener.Close() })
	return listener
}

// addJob returns a job whose run is on h, and says that the job listens on ports.
func (h *toolHost) addJob(isConfined bool, ports ...uint16) *toolHost {
	job := newToolHost(h.t, h.program, nil)
	var err error
	job.folder, err = sshmux.MakeFolder(h.env, h.program, toolwrap.ListTools(true)...)
	require.NoError(h.t, err)
	h.t.Cleanup(job.folder.Remove)
	job.env = job.folder.PutOnPath(h.env)
	job.do(func() { job.first.Store(fmt.Sprintf("/proc/self/task/%d", unix.Gettid())) })
	server := toolServer{
		program:        h.program,
		isConfined:     isConfined,
		listJobPorts:   func() []uint16 { return ports },
		jobStart:       func() (rights.Rights, error) { return rights.Read(job.first.Load().(string)) },
		explainRefusal: func(error) {},
		helpers:        &toolHelpers{},
	}
	listener := job.listen("unixpacket", toolwrap.Address)
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			h.do(func() { server.serveCall(conn) })
		}
	}()
	return job
}

func (h *toolHost) start(script string) (*exec.Cmd, *bufio.Reader) {
	cmd := exec.Command("/bin/sh", "-c", script)
	cmd.Env = h.env
	cmd.Dir = "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // sudo finds no terminal
	out, err := cmd.StdoutPipe()
	require.NoError(h.t, err)
	cmd.Stderr = cmd.Stdout
	h.do(func() { err = cmd.Start() })
	require.NoError(h.t, err)
	h.t.Cleanup(func() { _ = cmd.Process.Kill() })
	return cmd, bufio.NewReader(out)
}

// finish returns when no process has the output open any more.
func (h *toolHost) finish(cmd *exec.Cmd, out io.Reader) (string, syscall.WaitStatus) {
	text, err := io.ReadAll(out)
	require.NoError(h.t, err)
	_ = cmd.Wait() // the status tells
	return string(text), cmd.ProcessState.Sys().(syscall.WaitStatus)
}

func (h *toolHost) run(script string) (out string, code int) {
	out, status := h.finish(h.start(script))
	return out, status.ExitStatus()
}

// runAsJob runs a script below the words that set up the rights of the job's start.
func (h *toolHost) runAsJob(words, script string) (out string, code int) {
	start := filepath.Join(h.t.TempDir(), "start")
	require.NoError(h.t, unix.Mkfifo(start, 0o600))
	cmd, output := h.start("exec " + words + " sh -c '" + script + "' <" + start)
	h.first.Store(fmt.Sprintf("/proc/%d", cmd.Process.Pid))
	require.NoError(h.t, os.WriteFile(start, nil, 0))
	out, status := h.finish(cmd, output)
	return out, status.ExitStatus()
}

func (h *toolHost) requireSuccess(script string) string {
	out, code := h.run(script)
	require.Zero(h.t, code, "%s: %s", script, out)
	return out
}

func (h *toolHost) setSudoRule(rule string) {
	h.requireSuccess("mount -t tmpfs -o mode=755 none /etc/sudoers.d && echo '" + rule + "' > /etc/sudoers.d/test")
}

func TestTools_SeeTheMachineOrTheJob(t *testing.T) {
	machine := newToolMachine(t)
	fenced := machine.addJob(false, 8080)
	fenced.listen("tcp4", ":8080")
	confined := machine.addJob(true, 8080)
	confined.listen("tcp4", ":8080")
	withoutRun := newToolHost(t, machine.program, fenced.env)
	const ping = "ping -c1 127.0.0.1"
	for name, tc := range map[string]struct {
		host   *toolHost
		script string
		code   int
	}{
		"lsof, the machine's port":  {fenced, "lsof -t -i:9000", 0},
		"lsof, the job's port":      {fenced, "lsof -t -i:8080", 0},
		"lsof, a free port":         {fenced, "lsof -t -i:9001", 1},
		"full path":                 {fenced, "$(command -pv lsof) -t -i:9000", 1},
		"fuser":                     {confined, "fuser 9000/tcp", 0},
		"ss":                        {fenced, "ss -ltn | grep :9000", 0},
		"ss, confined":              {confined, "ss -ltn | grep :8080", 0},
		"netstat":                   {fenced, "netstat -ltn | grep :9000", 0},
		"ping":                      {fenced, ping, 0},
		"ping, confined":            {confined, ping, 2},
		"nested":                    {fenced.addJob(false), "lsof -t -i:9000", 0},
		"nested, the outer's port":  {fenced.addJob(false), "lsof -t -i:8080", 0},
		"nested in confined, ping":  {confined.addJob(false), ping, 2},
		"no run":                    {withoutRun, "lsof -t -i:9000", 1},
		"folder and standard input": {fenced, "cd " + t.TempDir() + " && echo 'sport = :9000' > f && ss -ltnF f | grep :9000 && ss -ltnF - < f | grep :9000", 0},
		"large environment":         {fenced, "A=$(printf %100000s); A=$A B=$A C=$A D=$A lsof -t -i:9000", 0},
	} {
		t.Run(name, func(t *testing.T) {
			out, code := tc.host.run(tc.script)
			require.Equal(t, tc.code, code, out)
		})
	}
}

func TestTools_IgnoreTheJobsPathOutside(t *testing.T) {
	job := newToolMachine(t).addJob(false)
	scripts := t.TempDir()
	exectest.Write(t, filepath.Join(scripts, "ss"), []byte("#!/bin/sh\necho script\n"))

	require.Contains(t, job.requireSuccess("PATH="+string(job.folder)+":"+scripts+" ss -ltn"), ":9000")
}

// startRepeating returns once a tool runs outside that prints only once an hour.
func startRepeating(job *toolHost, script string) (*exec.Cmd, *bufio.Reader) {
	cmd, out := job.start(script)
	_, err := out.ReadString('\n')
	require.NoError(job.t, err)
	return cmd, out
}

func TestTools_ForwardSignals(t *testing.T) {
	job := newToolMachine(t).addJob(false).addJob(false)

	ping, out := startRepeating(job, "exec ping -i 3600 127.0.0.1")
	require.NoError(t, ping.Process.Signal(syscall.SIGTERM))
	_, status := job.finish(ping, out)
	require.Equal(t, syscall.SIGTERM, status.Signal())

	ping, out = startRepeating(job, "exec env --default-signal=INT ping -i 3600 127.0.0.1")
	require.NoError(t, ping.Process.Signal(syscall.SIGINT))
	text, _ := job.finish(ping, out)
	require.Contains(t, text, "1 packets transmitted")
}

func TestTools_EndWithTheWrapper(t *testing.T) {
	job := newToolMachine(t).addJob(false).addJob(false)
	ping, out := startRepeating(job, "exec ping -i 3600 127.0.0.1")

	require.NoError(t, ping.Process.Kill())

	_, status := job.finish(ping, out) // it blocks while ping or a helper lives
	require.Equal(t, syscall.SIGKILL, status.Signal())
}

func TestTools_RunAsTheCaller(t *testing.T) {
	job := newToolMachine(t).addJob(false)

	require.Contains(t, job.requireSuccess("ss -ltnp"), "pid=")
	out := job.requireSuccess(asNobody + "ss -ltnp")
	require.Contains(t, out, ":9000")
	require.NotContains(t, out, "pid=", "only root sees the process of root")
}

func TestChooseHelperUser_RefusesOthersUnlessRoot(t *testing.T) {
	_, isServed := chooseHelperUser(credentials{uid: 1000}, credentials{uid: 1001})
	require.False(t, isServed)

	run := credentials{uid: 1000, gid: 1000, groups: []int{5}}
	user, isServed := chooseHelperUser(run, credentials{uid: 1000, gid: 5, groups: []int{7, 1000}})
	require.True(t, isServed)
	require.Nil(t, user)

	_, isServed = chooseHelperUser(run, credentials{uid: 1000, gid: 1000})
	require.False(t, isServed, "the helper would have a group that the caller lacks")
}

func TestSudo_BlamesOnlyTheFence(t *testing.T) {
	machine := newToolMachine(t)
	const fenced = asNobody + "--no-new-privs "
	const free = "nobody ALL=(ALL) NOPASSWD: /usr/bin/id, /usr/bin/lsof"
	const withPassword = "nobody ALL=(ALL) ALL"
	for name, tc := range map[string]struct {
		rule, job, script string
		code              int
		isBlamed          bool
	}{
		"allowed outside":       {free, fenced, "sudo -u root id", 1, true},
		"user namespace":        {free, asNobody + "unshare --map-current-user", "sudo id", 1, true},
		"forbidden outside":     {free, fenced, "sudo true", 1, false},
		"no password to give":   {withPassword, fenced, "sudo id", 1, false},
		"a password to give":    {withPassword, fenced, "sudo -S id", 1, true},
		"setuid works":          {free, asNobody, "sudo id", 0, false},
		"tool":                  {free, fenced, "sudo -n lsof -t -i:9000", 0, false},
		"query":                 {free, fenced, "sudo -n -l id", 0, false},
		"only forget the login": {free, fenced, "sudo -k || true", 0, false},
		"the step stops setuid": {free, asNobody, "setpriv --no-new-privs sudo id", 1, false},
		"tool of such a step":   {free, asNobody, "setpriv --no-new-privs sudo -n lsof -t -i:9000", 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			outer := machine.addJob(false)
			inner := outer.addJob(false)
			machine.setSudoRule(tc.rule)
			inner.setSudoRule(tc.rule)

			out, code := inner.runAsJob(tc.job, tc.script)

			require.Equal(t, tc.code, code, out)
			require.Equal(t, tc.isBlamed, strings.Contains(out, toolwrap.SudoRefusal), out)
			require.Equal(t, tc.isBlamed, toolwrap.WasSudoRefused(inner.folder))
			require.Equal(t, tc.isBlamed, toolwrap.WasSudoRefused(outer.folder))
		})
	}
}
