package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"
)

// Process is one child in a process group of its own.
type Process struct {
	Name string
	Log  string // file that its output goes to
	cmd  *exec.Cmd
	gone chan struct{}
	err  error // of Wait, once gone is closed

	contained bool
	drains    bool // after one signal it waits for what is in flight
}

// Command describes a process before it runs.
type Command struct {
	Name     string // of the log file
	Path     string
	Args     []string
	Env      []string
	Dir      string // of the log
	Detached bool   // outlive the parent
	Network  string // file of the network namespace to run in; empty: this process' own
	// Contained makes it process 1 of a PID namespace, as a container runtime does. It needs root.
	Contained bool
	Prepare   func(*exec.Cmd)
}

// Start runs c. Its output is appended to Dir/Name.log.
func Start(c Command) (*Process, error) {
	p := &Process{Name: c.Name, Log: filepath.Join(c.Dir, c.Name+".log"), gone: make(chan struct{}), contained: c.Contained}
	out, err := os.OpenFile(p.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", c.Name, err)
	}
	p.cmd = exec.Command(c.Path, c.Args...)
	if c.Network != "" {
		p.cmd = exec.Command("nsenter", append([]string{"--net=" + c.Network, "--", c.Path}, c.Args...)...) // it becomes the program
	}
	if c.Contained {
		p.cmd = exec.Command("unshare", append([]string{"--pid", "--fork", "--kill-child", "--mount-proc", "--", c.Path}, c.Args...)...)
	}
	p.cmd.Env = append(os.Environ(), c.Env...)
	p.cmd.Stdout, p.cmd.Stderr = out, out
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if !c.Detached {
		p.cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	}
	if c.Prepare != nil {
		c.Prepare(p.cmd)
	}
	started := make(chan error, 1)
	go func() {
		// The kernel sends the death signal when this thread ends: it is kept
		// for the child alone.
		runtime.LockOSThread()
		err := p.cmd.Start()
		out.Close()
		started <- err
		if err == nil {
			p.err = p.cmd.Wait()
			close(p.gone)
		}
	}()
	if err := <-started; err != nil {
		return nil, fmt.Errorf("start %s: %w", c.Name, err)
	}
	return p, nil
}

// PID of the process.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Gone is closed when the process has ended.
func (p *Process) Gone() <-chan struct{} { return p.gone }

// Err returns how the process ended, nil for exit code 0. Call it once Gone is closed.
func (p *Process) Err() error { return p.err }

// Signal sends sig to the whole group.
func (p *Process) Signal(sig syscall.Signal) error {
	if err := syscall.Kill(-p.PID(), sig); err != nil && !errors.Is(err, syscall.ESRCH) {
		return fmt.Errorf("signal %s: %w", p.Name, err)
	}
	return nil
}

// Pause stops the process as a suspended machine would; Resume continues it.
// It returns when every thread has stopped: on a busy machine the others run on
// until the one that got the signal has its turn.
func (p *Process) Pause() error {
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for !p.isPaused() {
		select {
		case <-tick.C:
		case <-p.gone:
			return nil
		}
	}
	return nil
}

// isPaused reports whether no thread runs code of the program any more. Once one has stopped, those that
// wait in the kernel stop on their way out. One that starts a child waits there until the child runs.
func (p *Process) isPaused() bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", p.PID())) // the pattern is valid
	states := ""
	for _, thread := range threads {
		if text, _ := os.ReadFile(thread); len(text) > 0 { // else it has ended
			states += string(text[bytes.LastIndexByte(text, ')')+2])
		}
	}
	return strings.Contains(states, "T") && strings.Trim(states, "TD") == ""
}

// Resume continues a paused process.
func (p *Process) Resume() error { return p.Signal(syscall.SIGCONT) }

// Kill ends the group at once and waits until it is gone.
func (p *Process) Kill() error {
	err := p.Signal(syscall.SIGKILL)
	<-p.gone
	return err
}

// stopTimeout is above the sum of the timeouts within the stop of an authority, 12 s, and a freeze of the machine.
const stopTimeout = 30 * time.Second

// Stop asks the process to end, kills it after stopTimeout, and waits. A Sidecar cuts what is in flight.
func (p *Process) Stop() error {
	if p.drains {
		return p.StopAtOnce()
	}
	return p.stopWith(syscall.SIGTERM)
}

// Terminate sends SIGTERM, and waits for the end of the process. Unlike Stop, it lets it finish its work.
func (p *Process) Terminate(ctx context.Context) error {
	if err := p.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	select {
	case <-p.gone:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%s has not ended: %w", p.Name, context.Cause(ctx))
	}
}

// StopAtOnce is Stop with a second signal. That is another one, because the kernel may merge two of a kind.
func (p *Process) StopAtOnce() error { return p.stopWith(syscall.SIGTERM, syscall.SIGINT) }

func (p *Process) stopWith(signals ...syscall.Signal) error {
	select {
	case <-p.gone:
		return nil
	default:
	}
	for _, sig := range append([]syscall.Signal{syscall.SIGCONT}, signals...) {
		if err := p.Signal(sig); err != nil {
			return err
		}
	}
	timer := time.NewTimer(stopTimeout)
	defer timer.Stop()
	select {
	case <-p.gone:
		return nil
	case <-timer.C:
		return errors.Join(fmt.Errorf("%s did not stop within %s", p.Name, stopTimeout), p.Kill())
	}
}

// Tail returns the end of the log, for errors.
func (p *Process) Tail() string {
	const most = 2000
	text, err := os.ReadFile(p.Log)
	if err != nil {
		return err.Error()
	}
	return string(text[max(0, len(text)-most):])
}
