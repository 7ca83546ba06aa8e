package localapi

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/node"
)

// newProcessBinding binds to the process with this pid in the caller's namespace; 0 is the caller
// itself. In a container that pid differs from the one that the sidecar sees.
func newProcessBinding(peer Peer, pid int) (node.Binding, error) {
	refuse := func(why string) (node.Binding, error) {
		return node.Binding{}, &inputError{"pid", fmt.Sprint(pid), why}
	}
	if peer.StartTime == 0 {
		return refuse(callerNotVisible)
	}
	named, why := translateCallerPID(peer.PID, pid)
	if why != "" {
		return refuse(why)
	}
	if named == peer.PID {
		return node.Binding{PID: peer.PID, StartTime: peer.StartTime}, nil
	}
	info, err := os.Stat(fmt.Sprintf("/proc/%d", named))
	if err != nil {
		return refuse("no such process")
	}
	if uid := fileOwnerUID(info); uid != peer.UID && peer.UID != 0 {
		return refuse("must be a process of the same user")
	}
	started, err := StartTime(named)
	if err != nil {
		return refuse("no such process")
	}
	return node.Binding{PID: named, StartTime: started}, nil
}

// callerNotVisible is why a hold cannot be bound to a caller that this process does not find.
const callerNotVisible = "the calling process has ended, or it is in a container whose processes the sidecar cannot see"

// translateCallerPID converts a pid of the caller's namespace to the sidecar's, or says why it
// cannot. For a caller in a container it must be the caller itself, or one of its ancestors there.
func translateCallerPID(caller, pid int) (named int, why string) {
	own := namespacePIDs(caller)
	switch {
	case len(own) == 0:
		return 0, callerNotVisible
	case pid == 0:
		return caller, ""
	case len(own) == 1: // it has the same numbers as this process
		return pid, ""
	}
	for at, names := caller, own; len(names) == len(own); names = namespacePIDs(at) {
		if names[len(names)-1] == pid {
			return at, ""
		}
		parent, err := readProcStatField(at, 4)
		if err != nil {
			break
		}
		at = int(parent)
	}
	return 0, "must be the caller or a process that started it, because the caller is in a container"
}

// Children returns the processes that a process has started, or adopted, and that still run.
func Children(pid int) []node.Binding {
	var out []node.Binding
	dir := fmt.Sprintf("/proc/%d/task", pid)
	// filepath.Glob would list the folder of each thread too, which takes over a millisecond.
	threads, _ := os.ReadDir(dir) // the process may have ended
	for _, thread := range threads {
		text, _ := os.ReadFile(filepath.Join(dir, thread.Name(), "children")) // the thread may have ended
		for _, word := range strings.Fields(string(text)) {
			child, err := strconv.Atoi(word)
			if err != nil {
				continue
			}
			if started, err := StartTime(child); err == nil {
				out = append(out, node.Binding{PID: child, StartTime: started})
			}
		}
	}
	return out
}

// namespacePIDs returns the pids of a process, from this namespace to its innermost one. There are
// none for a process that has ended.
func namespacePIDs(pid int) []int {
	text, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/status")
	if err != nil {
		return nil
	}
	lines := strings.Split(string(text), "\n")
	at := slices.IndexFunc(lines, func(l string) bool { return strings.HasPrefix(l, "NSpid:") })
	if at < 0 { // a kernel without namespaces
		return []int{pid}
	}
	var out []int
	for _, word := range strings.Fields(lines[at])[1:] {
		n, err := strconv.Atoi(word)
		if err != nil {
			return nil
		}
		out = append(out, n)
	}
	return out
}
