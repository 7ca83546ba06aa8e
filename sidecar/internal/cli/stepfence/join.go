//go:build linux

package stepfence

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/process/apparmor"
	"github.com/forgeyard/concurrency/sidecar/internal/process/entrance"
	"github.com/forgeyard/concurrency/sidecar/internal/process/runsupervisor"
	"github.com/forgeyard/concurrency/sidecar/internal/process/sshmux"
)

// enteredCommand is the first argument from nsenter. The working folder, the path of the shell and all of its arguments
// follow.
const enteredCommand = "start-entered-step"

// ErrOlderEntrance says that forgeyard-enter would give a step a death signal. Peer 0.9: it lacks the flag.
var ErrOlderEntrance = errors.New(entrance.Name + " is older than forgeyard")

// Way has the program with which a step joins. Root needs none.
type Way struct {
	Entrance entrance.Program `json:"entrance,omitempty"`
	// Nsenter is for a job in a user namespace. The kernel lets no process with threads join that, and Go always has some.
	Nsenter string `json:"nsenter,omitempty"`
}

// FindWay says why no step could join this network. The error may be ErrOlderEntrance.
func FindWay(p *wrap.PreparedNetwork) (Way, error) {
	if p.Keeper == nil {
		path, err := exec.LookPath("nsenter")
		if err != nil {
			return Way{}, fmt.Errorf("a step needs nsenter to join the job's network, because %w. Install util-linux", p.WhyNoKeeper)
		}
		return Way{Nsenter: path}, nil
	}
	program := p.Entrance()
	if program != "" && !program.Works(entrance.NoDeathSignal) {
		return Way{}, ErrOlderEntrance
	}
	return Way{Entrance: program}, nil
}

// Network is what a step joins.
type Network struct {
	Way
	// PID is an idle process, which a run has started as its command. A step takes its namespaces.
	PID       int           `json:"pid"`
	SSHFolder sshmux.Folder `json:"ssh_folder"`
}

// join becomes the shell. It returns only after a failure.
func (n Network) join(call shellCall) error {
	runtime.LockOSThread() // the namespaces are those of the thread that calls execve
	if n.Nsenter != "" {
		return n.joinWithNsenter(call)
	}
	namespaces, err := n.openNamespaces()
	if err != nil {
		return err
	}
	if n.Entrance == "" {
		if err := namespaces.JoinThread(); err != nil {
			return err
		}
		return call.exec()
	}
	line, err := namespaces.PrepareStart(call.path, call.args, call.env)
	if err != nil {
		return err
	}
	defer namespaces.Close()
	// GitHub's runner starts a step on a thread of a pool, and the kernel sends that signal when the thread ends.
	line = slices.Insert(line, 1, entrance.NoDeathSignal)
	return shellCall{path: string(n.Entrance), args: line, env: call.env}.exec()
}

func (n Network) hasOwnMounts() bool {
	return readNamespace(strconv.Itoa(n.PID), "mnt") != readNamespace("self", "mnt")
}

// openNamespaces finds the working folder of this process among the job's mounts.
func (n Network) openNamespaces() (opened entrance.Namespaces, err error) {
	proc := "/proc/" + strconv.Itoa(n.PID)
	opened.Network, err = os.Open(proc + "/ns/net")
	if err != nil || !n.hasOwnMounts() {
		return opened, err
	}
	folder, err := unix.Getwd()
	if err != nil {
		return opened, fmt.Errorf("find the working folder: %w", err)
	}
	var mountsErr, rootErr, folderErr error
	opened.Mounts, mountsErr = os.Open(proc + "/ns/mnt")
	opened.Root, rootErr = os.OpenFile(proc+"/root", unix.O_PATH, 0)
	opened.Folder, folderErr = os.OpenFile(proc+"/root"+folder, unix.O_PATH, 0)
	return opened, errors.Join(mountsErr, rootErr, folderErr)
}

// joinWithNsenter uses only the options that BusyBox has too.
func (n Network) joinWithNsenter(call shellCall) error {
	self, selfErr := os.Executable()
	folder, folderErr := unix.Getwd()
	if err := errors.Join(selfErr, folderErr); err != nil {
		return err
	}
	line := []string{"nsenter", "-t", strconv.Itoa(n.PID), "-U", "-n", "--preserve-credentials"}
	if n.hasOwnMounts() {
		line = append(line, "-m")
	}
	line = slices.Concat(line, []string{"--", self, enteredCommand, folder, call.path}, call.args)
	return shellCall{path: n.Nsenter, args: line, env: call.env}.exec()
}

// execAfterNsenter returns to the working folder, and gives up what a new user namespace has given to root.
func execAfterNsenter(folder string, call shellCall) error {
	runtime.LockOSThread()
	apparmor.LeaveProfile()
	if err := errors.Join(os.Chdir(folder), runsupervisor.DropNetworkAdmin()); err != nil {
		return err
	}
	return call.exec()
}
