//go:build linux

package toolwrap

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/process/apparmor"
	"github.com/forgeyard/concurrency/sidecar/internal/process/sshmux"
)

// helperName is the helper's argv[0]. During an upgrade, a run can start the program of the next version, so
// another protocol needs a new name.
const helperName = "forgeyard-tool-helper"

// wrapperSocket is the helper's end of the connection.
const wrapperSocket socket = 3

var errNotAllowed = errors.New("this call may not leave the job's network")

// StartHelper starts program to serve the wrapper at the other end of conn. user is nil for the caller's own. The
// caller must close conn, and must reap the process as it reaps all its children.
func StartHelper(program string, job Job, conn int, user *syscall.Credential) (pid int, err error) {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return 0, err
	}
	defer null.Close()
	return syscall.ForkExec(program, append([]string{helperName}, job.formatWords()...), &syscall.ProcAttr{
		Dir:   "/",
		Env:   slices.DeleteFunc(os.Environ(), func(variable string) bool { return !selectsCode(variable) }),
		Files: []uintptr{null.Fd(), null.Fd(), null.Fd(), uintptr(conn)},
		Sys:   &syscall.SysProcAttr{Setsid: true, Credential: user},
	})
}

// selectsCode reports whether a variable decides which programs or libraries run. Outside the fence, these have
// the values of the run. The helper gets no other variable of the run, whose user can be another.
func selectsCode(variable string) bool {
	name, _, _ := strings.Cut(variable, "=")
	return strings.HasPrefix(name, "LD_") || slices.Contains([]string{"PATH", "GCONV_PATH", "SUDO_ASKPASS"}, name)
}

// runHelper serves one call, and returns the exit code of this process.
func runHelper(jobWords []string) int {
	apparmor.LeaveProfile()
	signal.Notify(make(chan os.Signal, 1), listForwardedSignals()...) // the run signals the tool too, whose status counts
	unix.CloseOnExec(int(wrapperSocket))
	job, err := parseJob(jobWords)
	if err != nil || unix.SetNonblock(int(wrapperSocket), false) != nil {
		return 1
	}
	c, err := wrapperSocket.receiveCall()
	if err != nil {
		return 1
	}
	signals := make(chan os.Signal)
	go receiveSignals(signals)
	status, err := serveCall(job, c, signals)
	if err != nil {
		_, _ = unix.Write(c.files[2], fmt.Appendf(nil, "forgeyard: run a tool outside the job's network: %v\n", err))
		status = encodeExitCode(exitNotStarted)
	}
	if wrapperSocket.sendStatus(status) != nil {
		return 1
	}
	return 0
}

// receiveSignals turns the death of the wrapper into SIGKILL.
func receiveSignals(signals chan<- os.Signal) {
	for {
		message, _, err := wrapperSocket.receive(1)
		if err != nil {
			signals <- syscall.SIGKILL
			return
		}
		signals <- syscall.Signal(message[0])
	}
}

// serveCall passes the call on if the run is itself part of a job, and the rules of that job allow it.
func serveCall(job Job, c call, signals <-chan os.Signal) (syscall.WaitStatus, error) {
	if !job.allowsCall(c) {
		return 0, errNotAllowed
	}
	if outer, outerJob, err := connectToRun(); err == nil {
		if outerJob.allowsCall(c) {
			return outer.callHelper(c, signals)
		}
		outer.close()
	}
	switch {
	case c.kind == runTool:
		c.args = job.hideSidecar(c.args)
		return superviseTool(c, signals)
	case canUseSetuid():
		return encodeExitCode(0), nil
	}
	return encodeExitCode(1), nil
}

func (j Job) allowsCall(c call) bool {
	if c.kind == runTool {
		return len(c.args) > 0 && j.runsOutside(c.args)
	}
	return c.kind == testSetuid
}

func superviseTool(c call, signals <-chan os.Signal) (syscall.WaitStatus, error) {
	path := sshmux.FindWrapped(c.args[0])
	if path == "" {
		return 0, fmt.Errorf("start %s: %w", c.args[0], exec.ErrNotFound)
	}
	runtime.LockOSThread() // the death signal fires when the thread that forked ends
	pid, err := syscall.ForkExec(path, c.args, &syscall.ProcAttr{
		Dir:   fmt.Sprintf("/proc/self/fd/%d", c.folder),
		Env:   buildToolEnv(c, os.Environ()),
		Files: []uintptr{uintptr(c.files[0]), uintptr(c.files[1]), uintptr(c.files[2])},
		Sys:   &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL},
	})
	if err != nil {
		return 0, fmt.Errorf("start %s: %w", path, err)
	}
	go signalTool(pid, signals)
	for {
		var status syscall.WaitStatus
		if _, err := syscall.Wait4(pid, &status, 0, nil); !errors.Is(err, syscall.EINTR) {
			return status, err
		}
	}
}

func signalTool(pid int, signals <-chan os.Signal) {
	for sig := range signals {
		target := pid
		if sig == syscall.SIGKILL { // sudo cannot pass this one on
			target = -pid
		}
		_ = syscall.Kill(target, sig.(syscall.Signal)) // it may have ended
	}
}

// buildToolEnv returns the wrapper's environment with the run's variables that select code. A query of sudo keeps
// the job's PATH, because it only searches the command there.
func buildToolEnv(c call, runEnv []string) []string {
	isQuery := c.args[0] == "sudo" && parseSudo(c.args[1:]).isQuery()
	isFromRun := func(variable string) bool {
		if isQuery && strings.HasPrefix(variable, "PATH=") {
			return false
		}
		return selectsCode(variable)
	}
	env := slices.DeleteFunc(slices.Clone(c.env), isFromRun)
	for _, variable := range runEnv {
		if isFromRun(variable) {
			env = append(env, variable)
		}
	}
	return env
}
