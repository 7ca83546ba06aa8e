package runsupervisor

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
)

// The supervisor of root needs no forgeyard-enter. The thread that starts the command joins the namespaces of the
// keeper itself.

// NoDescriptor stands for the mounts of a job that has those of the machine.
const NoDescriptor = -1

// Joining has the descriptors of what the command joins.
type Joining struct {
	Network int
	Mounts  int
	Root    int // the root folder in Mounts
	Folder  int // the working folder there
	// KeepsNetworkAdmin lets the command change its network, as it does for a container.
	KeepsNetworkAdmin bool
}

const joiningFormat = "%d,%d,%d,%d,%t"

// Arguments turns the command line of InnerArguments into one for runJoined.
func (j Joining) Arguments(inner []string) []string {
	joining := fmt.Sprintf(joiningFormat, j.Network, j.Mounts, j.Root, j.Folder, j.KeepsNetworkAdmin)
	return slices.Concat([]string{ProcessName, JoinedCommand, joining}, inner[2:])
}

// runJoined is runPlain for the arguments after JoinedCommand.
func runJoined(args, env []string) (code int, err error) {
	if len(args) == 0 {
		return ExitNotStarted, ErrUsage
	}
	var j Joining
	if _, err := fmt.Sscanf(args[0], joiningFormat, &j.Network, &j.Mounts, &j.Root, &j.Folder, &j.KeepsNetworkAdmin); err != nil {
		return ExitNotStarted, fmt.Errorf("%w: %s must list descriptors", ErrUsage, strconv.Quote(args[0]))
	}
	for _, fd := range []int{j.Network, j.Mounts, j.Root, j.Folder} {
		unix.CloseOnExec(fd)
	}
	return runInner(args[1:], supervise.Spec{Env: env, PrepareThread: j.JoinThread})
}

// JoinThread moves the calling thread into the namespaces.
func (j Joining) JoinThread() error {
	runtime.LockOSThread() // for good: no other goroutine may run in these namespaces
	if err := unix.Setns(j.Network, unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("join the network namespace: %w", err)
	}
	if j.Mounts != NoDescriptor {
		if err := j.joinMounts(); err != nil {
			return fmt.Errorf("join the mount namespace: %w", err)
		}
	}
	if j.KeepsNetworkAdmin {
		return nil
	}
	return DropNetworkAdmin()
}

// joinMounts returns to the folders of the run, because setns leaves both.
func (j Joining) joinMounts() error {
	if err := unix.Unshare(unix.CLONE_FS); err != nil { // setns refuses a thread that shares its root with others
		return err
	}
	if err := unix.Setns(j.Mounts, unix.CLONE_NEWNS); err != nil {
		return err
	}
	return errors.Join(unix.Fchdir(j.Root), unix.Chroot("."), unix.Fchdir(j.Folder))
}

// DropNetworkAdmin takes CAP_NET_ADMIN from the programs that this thread of root starts. A new route or firewall
// rule would otherwise change only the network of the job, and exit with 0.
func DropNetworkAdmin() error {
	if os.Geteuid() != 0 {
		return nil
	}
	header := &unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var sets [2]unix.CapUserData
	err := unix.Capget(header, &sets[0])
	if err == nil {
		sets[0].Inheritable &^= 1 << unix.CAP_NET_ADMIN // execve adds that set to the bounding set (capabilities(7))
		err = errors.Join(unix.Capset(header, &sets[0]), unix.Prctl(unix.PR_CAPBSET_DROP, unix.CAP_NET_ADMIN, 0, 0, 0))
	}
	if err != nil {
		return fmt.Errorf("drop the capability NET_ADMIN: %w", err)
	}
	return nil
}
