//go:build linux

package entrance

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/process/runsupervisor"
)

// Name is that of the program's file.
const Name = "forgeyard-enter"

// NoDeathSignal is the flag for a program that is no supervisor.
const NoDeathSignal = "-death-signal=false"

// Program is the path of that file.
type Program string

// HasCapabilities reports whether the file has any. That is far quicker than Works.
func (p Program) HasCapabilities() bool {
	_, err := unix.Getxattr(string(p), "security.capability", nil)
	return err == nil
}

// Works reports whether the program gets its capabilities when this process starts it. It does not under
// no_new_privs, under a debugger, in a default container, or on a file system with nosuid. It must also know the flags.
func (p Program) Works(flags ...string) bool {
	pid, err := syscall.ForkExec(string(p), append([]string{Name, "-check"}, flags...), &syscall.ProcAttr{})
	if err != nil {
		return false
	}
	var status unix.WaitStatus
	_, err = unix.Wait4(pid, &status, 0, nil)
	return err == nil && status.ExitStatus() == 0
}

// Namespaces are those that the program joins. All but Network are nil for a job with the mounts of the machine.
type Namespaces struct {
	Network *os.File
	Mounts  *os.File
	Root    *os.File // the root folder in Mounts
	Folder  *os.File // the working folder in Mounts
}

// Close is for the time after the start.
func (n Namespaces) Close() {
	n.Network.Close()
	n.Mounts.Close()
	n.Root.Close()
	n.Folder.Close()
}

// PrepareStart keeps the descriptors open over execve. It returns the command line with which the program starts the
// one at path, with args and env.
func (n Namespaces) PrepareStart(path string, args, env []string) ([]string, error) {
	line := []string{Name}
	for flag, file := range map[string]*os.File{"network": n.Network, "mounts": n.Mounts, "folder": n.Folder} {
		if file == nil {
			continue
		}
		line = append(line, fmt.Sprintf("-%s=%d", flag, keepOpen(file)))
	}
	var stack unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_STACK, &stack); err != nil {
		return nil, fmt.Errorf("read the limit of the stack: %w", err)
	}
	line = append(line, fmt.Sprintf("-stack-limit=%d", stack.Cur))
	isTraceback := func(variable string) bool { return strings.HasPrefix(variable, "GOTRACEBACK=") }
	if i := slices.IndexFunc(env, isTraceback); i >= 0 {
		line = append(line, "-traceback="+env[i])
	}
	return slices.Concat(line, []string{"--", path}, args), nil
}

// PrepareJoin is PrepareStart for the supervisor of root, which joins the namespaces without the program.
func (n Namespaces) PrepareJoin(args []string, keepsNetworkAdmin bool) []string {
	joining := n.toJoining()
	joining.KeepsNetworkAdmin = keepsNetworkAdmin
	return joining.Arguments(args)
}

// JoinThread is for a process of root that then calls execve on the same thread. It closes the files.
func (n Namespaces) JoinThread() error {
	defer n.Close()
	return n.toJoining().JoinThread()
}

func (n Namespaces) toJoining() runsupervisor.Joining {
	return runsupervisor.Joining{
		Network: keepOpen(n.Network),
		Mounts:  keepOpen(n.Mounts),
		Root:    keepOpen(n.Root),
		Folder:  keepOpen(n.Folder),
	}
}

// keepOpen returns the descriptor of a file, which then outlasts execve.
func keepOpen(file *os.File) int {
	if file == nil {
		return runsupervisor.NoDescriptor
	}
	_, _ = unix.FcntlInt(file.Fd(), unix.F_SETFD, 0) // it fails only for a closed file
	return int(file.Fd())
}
