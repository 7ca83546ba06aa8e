package supervise

import (
	"os"
	"os/signal"
	"runtime"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/process/apparmor"
)

// Signals lists the signals to forward to a command: those that a user or a runner sends. It omits
// those that were ignored when this process started, so that the command ignores them too, as nohup
// and shells expect.
func Signals() []os.Signal {
	// A script ignores INT and QUIT for what it starts with "&" (POSIX, Shell Command Language,
	// "Signals and Error Handling"). Go's runtime keeps that for HUP and INT only (package os/signal).
	if signal.Ignored(syscall.SIGINT) {
		signal.Ignore(syscall.SIGQUIT)
	}
	all := []os.Signal{
		syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2,
		syscall.SIGALRM, syscall.SIGABRT, syscall.SIGPWR,
	}
	return slices.DeleteFunc(all, signal.Ignored)
}

// DieOfInterrupt ends this process by INT. Its parent can tell that from the exit code 130: bash ends
// a script or a loop only then. It returns if INT was ignored when this process started, and in the
// first process of a container, which the kernel protects from INT.
func DieOfInterrupt() {
	if os.Getpid() == 1 {
		return
	}
	signal.Reset(syscall.SIGINT)
	runtime.LockOSThread() // the signal must arrive before this thread can exit with a code
	defer runtime.UnlockOSThread()
	_ = unix.Tgkill(os.Getpid(), unix.Gettid(), syscall.SIGINT) // this thread exists
}

// sendSignal signals programs that may have an AppArmor profile of their own. A pid means what it does in kill(2).
func sendSignal(sig syscall.Signal, pids ...int) {
	apparmor.CallUnconfined(func() {
		for _, pid := range pids {
			_ = syscall.Kill(pid, sig) // it may have ended
		}
	})
}
