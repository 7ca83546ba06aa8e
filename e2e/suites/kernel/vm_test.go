package kernel_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// hostAddress is where a guest finds the loopback of the host, in the user-mode network of QEMU.
const hostAddress = "10.0.2.2"

// waitTimeout bounds each wait. It is far above what a busy host needs.
const waitTimeout = 3 * time.Minute

// vm is a guest that runs in real time, and takes commands (testdata/runner.sh).
type vm struct {
	t       testing.TB
	process *cluster.Process
	shell   channel
	monitor channel // speaks QMP, the protocol that controls QEMU
}

// channel is the test's end of a socket pair whose other end QEMU has.
type channel struct {
	conn  net.Conn
	lines *bufio.Reader
}

func newChannel(t testing.TB) (_ channel, otherEnd *os.File) {
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	require.NoError(t, err)
	ownEnd := os.NewFile(uintptr(ends[0]), "test")
	defer ownEnd.Close()
	conn, err := net.FileConn(ownEnd)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return channel{conn: conn, lines: bufio.NewReader(conn)}, os.NewFile(uintptr(ends[1]), "qemu")
}

// readThrough returns all lines up to the first one with the prefix, and that one.
func (c channel) readThrough(prefix string) (text string, _ error) {
	if err := c.conn.SetReadDeadline(time.Now().Add(waitTimeout)); err != nil {
		return "", err
	}
	for {
		line, err := c.lines.ReadString('\n')
		text += line
		if err != nil || strings.HasPrefix(line, prefix) {
			return text, err
		}
	}
}

// bootVM returns when the guest takes commands. A test that fails prints the end of each log of the guest.
func bootVM(t testing.TB, im image, logDir string) *vm {
	qemu := findProgram(t, "qemu-system-x86_64")
	im.addModules("e1000.ko")
	console := filepath.Join(logDir, "console.log")
	args := append(im.packForQEMU("runner.sh"),
		"-netdev", "user,id=net,ipv6=off", "-device", "e1000,netdev=net,romfile=",
		"-serial", "file:"+console,
		"-chardev", "socket,id=shell,fd=3", "-serial", "chardev:shell",
		"-chardev", "socket,id=monitor,fd=4", "-mon", "monitor,mode=control",
	)
	shell, shellEnd := newChannel(t)
	monitor, monitorEnd := newChannel(t)
	process, err := cluster.Start(cluster.Command{
		Name:    "qemu",
		Path:    qemu,
		Args:    args,
		Dir:     logDir,
		Prepare: func(cmd *exec.Cmd) { cmd.ExtraFiles = []*os.File{shellEnd, monitorEnd} },
	})
	shellEnd.Close()
	monitorEnd.Close()
	require.NoError(t, err)
	v := &vm{t: t, process: process, shell: shell, monitor: monitor}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("QEMU has printed:\n%s\nthe console:\n%s\n%s", process.Tail(), readSerialPort(console), v.readLogs())
		}
		require.NoError(t, process.Kill())
	})
	v.control("qmp_capabilities")
	v.readStep("boot")
	return v
}

// run runs one line of bash in the guest.
func (v *vm) run(format string, args ...any) step {
	v.t.Helper()
	_, err := fmt.Fprintf(v.shell.conn, format+"\n", args...)
	require.NoError(v.t, err)
	return v.readStep("command")
}

// mustRun is run for a command that has to succeed.
func (v *vm) mustRun(format string, args ...any) (output string) {
	v.t.Helper()
	s := v.run(format, args...)
	require.Zero(v.t, s.code, "%s:\n%s", fmt.Sprintf(format, args...), s.output)
	return s.output
}

func (v *vm) readStep(name string) step {
	v.t.Helper()
	printed, err := v.shell.readThrough("=== end ")
	require.NoError(v.t, err, "the guest has printed:\n%s", printed)
	s, hasEnded := parseReport(v.t, printed)[name]
	require.True(v.t, hasEnded, "the guest has printed:\n%s", printed)
	return s
}

// readLogs returns what it can get, because the guest may be paused, busy or gone. It leaves out the many
// effects that have succeeded.
func (v *vm) readLogs() string {
	fmt.Fprintln(v.monitor.conn, `{"execute": "cont"}`)
	fmt.Fprintln(v.shell.conn, `for log in /tmp/*.log; do echo "$log:"; grep -v '"succeeded"' "$log" | tail -n 40; done`)
	printed, _ := v.shell.readThrough("=== end ")
	return printed
}

// pause stops the processor of the guest and its boottime. Its hardware clock runs on.
func (v *vm) pause() { v.control("stop") }

func (v *vm) resume() { v.control("cont") }

// stall stops QEMU again and again, as an overloaded host does. All clocks of the guest run on. Only some of
// the stalls hit a reading of the hardware clock.
func (v *vm) stall(times int) {
	const (
		stopped = 300 * time.Millisecond
		running = 30 * time.Millisecond
	)
	for range times {
		require.NoError(v.t, v.process.Pause())
		<-time.After(stopped)
		require.NoError(v.t, v.process.Resume())
		<-time.After(running)
	}
}

// control returns when QEMU has carried out a command.
func (v *vm) control(command string) {
	v.t.Helper()
	require.NoError(v.t, json.NewEncoder(v.monitor.conn).Encode(map[string]string{"execute": command}))
	printed, err := v.monitor.readThrough(`{"return"`)
	require.NoError(v.t, err, "QEMU has responded to %s:\n%s", command, printed)
}
