//go:build linux

package dev

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/sidecar/internal/process/apparmor"
)

// outputTimeout bounds the wait for the output of a daemon that has ended. Its children may keep the pipe open.
const outputTimeout = 10 * time.Second

// daemon is a child that runs the dev command of its program.
type daemon struct {
	cmd *exec.Cmd
	log *daemonLog // nil if the child writes to the standard error of this process

	// ready is closed at the first byte on the child's standard output. Both dev commands write
	// there only once they serve, in every release. NOTIFY_SOCKET would make the sidecar
	// take this process for systemd, and hand it its sockets.
	ready  chan struct{}
	exited chan struct{} // closed when the child has ended
}

// findProgram prefers the file beside this program, because that is of the same release.
func findProgram(name string) (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("find %s: %w", name, err)
	}
	for _, candidate := range []string{filepath.Join(filepath.Dir(self), name), name} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("`forgeyard dev` needs the program %s, which is neither in %s nor in PATH. Install the package %[1]s", name, filepath.Dir(self))
}

// newDaemon prepares a child that writes its warnings and errors to log.
func newDaemon(program string, args, environ []string, log io.Writer) (*daemon, error) {
	path, err := findProgram(program)
	if err != nil {
		return nil, err
	}
	d := &daemon{ready: make(chan struct{}), exited: make(chan struct{})}
	d.cmd = exec.Command(path, append([]string{"dev", "--log.level=warn", "--log.format=console"}, args...)...)
	d.cmd.Env = environ
	d.cmd.Stdout = notifyingWriter(sync.OnceFunc(func() { close(d.ready) }))
	d.cmd.Stderr = log
	d.cmd.WaitDelay = outputTimeout
	// In a session of its own the child gets no signal from the terminal, so this process decides the order.
	d.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGTERM}
	return d, nil
}

// logToFile must be called before startProcess.
func (d *daemon) logToFile(file *logFile) {
	d.log = &daemonLog{file: file}
	d.cmd.Stderr = d.log
}

// notifyingWriter is called at each write, and discards the text.
type notifyingWriter func()

func (notify notifyingWriter) Write(text []byte) (int, error) {
	notify()
	return len(text), nil
}

func (d *daemon) startProcess() error {
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // the kernel sends Pdeathsig when this thread ends
		defer close(d.exited)
		apparmor.LeaveProfile()
		err := d.cmd.Start()
		started <- err
		if err == nil {
			_ = d.cmd.Wait() // ProcessState has the result
		}
	}()
	return <-started
}

// stopProcess blocks until the child has ended. The first of hurry ends its wait for what is in
// flight, and the second one kills it.
func (d *daemon) stopProcess(hurry <-chan os.Signal) {
	// The second signal is another one, because the kernel may merge two of a kind.
	for _, signal := range []os.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGKILL} {
		_ = d.cmd.Process.Signal(signal) // it may have ended
		select {
		case <-d.exited:
			return
		case <-hurry:
		}
	}
	<-d.exited
}

// describeExit says how the child has ended. Call it after exited is closed.
func (d *daemon) describeExit() string {
	return fmt.Sprintf("%s has ended (%s)", filepath.Base(d.cmd.Path), d.cmd.ProcessState)
}

// showLastLines prints the end of a log that went to a file. Call it after exited is closed.
func (d *daemon) showLastLines(to io.Writer) {
	if d.log != nil && len(d.log.tail) > 0 {
		fmt.Fprintln(to, d.log.lastLines())
	}
}
