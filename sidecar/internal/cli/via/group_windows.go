package via

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"

	"github.com/forgeyard/concurrency/sidecar/internal/process/shell"
)

// group is a job object. Windows kills its processes when this process ends, so it needs no watchdog for that.
type group struct {
	job      windows.Handle
	leader   uint32
	say      func(format string, args ...any)
	exitCode atomic.Pointer[int] // nil while the command runs
}

// resumeProcess is needed because package exec closes the handle of the first thread.
var resumeProcess = windows.NewLazySystemDLL("ntdll.dll").NewProc("NtResumeProcess")

func startGroup(command, env []string, _ time.Duration, say func(string, ...any)) (processGroup, error) {
	path, err := shell.Find(command[0])
	if err != nil {
		return nil, err
	}
	process, err := newProcess(path, command[1:])
	if err != nil {
		return nil, err
	}
	job, err := createJobObject()
	if err != nil {
		return nil, fmt.Errorf("create a job object: %w", err)
	}
	process.Env = env
	process.Stdin = os.Stdin
	process.Stdout = os.Stdout
	process.Stderr = os.Stderr
	// It starts suspended, so that it can start no child outside the job object.
	process.SysProcAttr.CreationFlags = windows.CREATE_NEW_PROCESS_GROUP | windows.CREATE_SUSPENDED
	if err := process.Start(); err != nil {
		return nil, err
	}
	if err := resumeInJobObject(process.Process, job); err != nil {
		_ = process.Process.Kill() // it has not run
		return nil, fmt.Errorf("start %s in a job object: %w", command[0], err)
	}
	g := &group{job: job, leader: uint32(process.Process.Pid), say: say}
	go func() {
		_ = process.Wait() // the state has the exit code
		g.exitCode.Store(new(process.ProcessState.ExitCode()))
	}()
	return g, nil
}

// newProcess builds the command line of a batch file itself, because the quoting of package exec does not fit cmd.exe.
func newProcess(path string, args []string) (*exec.Cmd, error) {
	fullPath, err := filepath.Abs(path)
	if err != nil {
		return nil, fmt.Errorf("find %s: %w", path, err)
	}
	if !isBatchFile(fullPath) {
		process := exec.Command(path, args...)
		process.SysProcAttr = &syscall.SysProcAttr{}
		return process, nil
	}
	line, err := buildBatchLine(fullPath, args)
	if err != nil {
		return nil, err
	}
	system, err := windows.GetSystemDirectory()
	if err != nil {
		return nil, fmt.Errorf("find cmd.exe: %w", err)
	}
	process := exec.Command(filepath.Join(system, "cmd.exe"))
	process.SysProcAttr = &syscall.SysProcAttr{CmdLine: line}
	return process, nil
}

func createJobObject() (windows.Handle, error) {
	job, err := windows.CreateJobObject(nil, nil)
	if err != nil {
		return 0, err
	}
	var limits windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION
	limits.BasicLimitInformation.LimitFlags = windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE
	_, err = windows.SetInformationJobObject(job, windows.JobObjectExtendedLimitInformation, uintptr(unsafe.Pointer(&limits)), uint32(unsafe.Sizeof(limits)))
	return job, err
}

func resumeInJobObject(process *os.Process, job windows.Handle) (err error) {
	handleErr := process.WithHandle(func(handle uintptr) {
		if err = windows.AssignProcessToJobObject(job, windows.Handle(handle)); err != nil {
			return
		}
		if status, _, _ := resumeProcess.Call(handle); status != 0 {
			err = windows.NTStatus(status)
		}
	})
	return errors.Join(handleErr, err)
}

// signal sends Ctrl-Break for every signal but KILL. A service has no console for that.
func (g *group) signal(s os.Signal) {
	if s != syscall.SIGKILL {
		err := windows.GenerateConsoleCtrlEvent(windows.CTRL_BREAK_EVENT, g.leader)
		if err == nil {
			return
		}
		g.say("the command cannot be told to end, so it is killed: %v", err)
	}
	_ = windows.TerminateJobObject(g.job, uint32(exitKilled)) // the next check repeats it
}

func (g *group) setDeadline(time.Duration) {}

// jobAccounting is JOBOBJECT_BASIC_ACCOUNTING_INFORMATION.
type jobAccounting struct {
	_               [4]int64  // times
	_               [2]uint32 // page faults and all processes
	activeProcesses uint32
	_               uint32 // terminated processes
}

func (g *group) close() { _ = windows.CloseHandle(g.job) } // it is open

func (g *group) poll() groupState {
	code := g.exitCode.Load()
	if code == nil {
		return groupState{}
	}
	var counts jobAccounting
	err := windows.QueryInformationJobObject(g.job, windows.JobObjectBasicAccountingInformation, uintptr(unsafe.Pointer(&counts)), uint32(unsafe.Sizeof(counts)), nil)
	isEmpty := err == nil && counts.activeProcesses == 0
	return groupState{hasExited: true, code: translateWindowsCode(uint32(*code)), ownCode: *code, isEmpty: isEmpty}
}
