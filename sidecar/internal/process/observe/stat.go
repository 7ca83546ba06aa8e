package observe

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Stat is a part of proc_pid_stat(5), of a process or of one thread.
type Stat struct {
	PID, Parent, Group, Session int
	Name                        string
	StartTime                   uint64

	dir     string // in /proc
	state   string
	flags   uint64
	threads uint64
}

// The positions of fields in proc_pid_stat(5), counted from the state.
const (
	parentField    = 1
	groupField     = 2
	sessionField   = 3
	flagsField     = 6
	threadsField   = 17
	startTimeField = 19
)

func procDir(pid int) string { return "/proc/" + strconv.Itoa(pid) }

// ReadStat reads the process that has a pid now. An error does not prove that the pid is free.
func ReadStat(pid int) (Stat, error) { return readStatIn(procDir(pid), pid) }

func readStatIn(dir string, id int) (Stat, error) {
	var buffer [maxStatBytes]byte
	text, err := readShortFile(dir+"/stat", buffer[:])
	if err != nil {
		return Stat{}, fmt.Errorf("process %d: %w", id, err)
	}
	return parseStat(text, dir, id)
}

// maxStatBytes has room for the name, and for each field of a Stat with 20 digits.
const maxStatBytes = 1024

// readShortFile reads the start of a file in /proc with three system calls, where os.ReadFile makes ten. The sidecar
// reads a stat for each ancestor of a caller.
func readShortFile(path string, buffer []byte) ([]byte, error) {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: path, Err: err}
	}
	defer unix.Close(fd)
	size, err := unix.Read(fd, buffer)
	if err != nil {
		return nil, &os.PathError{Op: "read", Path: path, Err: err}
	}
	return buffer[:size], nil
}

func parseStat(text []byte, dir string, id int) (Stat, error) {
	from, to := bytes.IndexByte(text, '('), bytes.LastIndexByte(text, ')') // the name may contain both
	fields := strings.Fields(string(text[to+1:]))
	if from < 0 || to < from || len(fields) <= startTimeField {
		return Stat{}, fmt.Errorf("process %d: unreadable stat", id)
	}
	number := func(field int) uint64 {
		n, _ := strconv.ParseUint(fields[field], 10, 64) // a process that is being reaped has the group -1
		return n
	}
	return Stat{
		PID:       id,
		Parent:    int(number(parentField)),
		Group:     int(number(groupField)),
		Session:   int(number(sessionField)),
		Name:      string(text[from+1 : to]),
		StartTime: number(startTimeField),
		dir:       dir,
		state:     fields[0],
		flags:     number(flagsField),
		threads:   number(threadsField),
	}, nil
}

func (s Stat) Process() Process { return Process{PID: s.PID, StartTime: s.StartTime} }

// hasExited is false for a process whose first thread is a zombie while others run.
func (s Stat) hasExited() bool { return s.IsDead() && s.threads <= 1 }

// IsDead reports whether a thread has ended.
func (s Stat) IsDead() bool { return s.state == "Z" || s.state == "X" }

// exitingFlag is PF_EXITING of the kernel.
const exitingFlag = 0x4

// IsExiting reports whether a thread is exiting or dead.
func (s Stat) IsExiting() bool { return s.IsDead() || s.flags&exitingFlag != 0 }

// forkNoExecFlag is PF_FORKNOEXEC of the kernel.
const forkNoExecFlag = 0x40

// IsForkWithoutExec reports whether a process still runs the program of the one that has forked it.
func (s Stat) IsForkWithoutExec() bool { return s.flags&forkNoExecFlag != 0 }

// IsPaused reports whether a thread is stopped, dead, or waiting in vfork. The cgroup freezer counts the last
// case too: such a parent handles SIGSTOP only after its child has called exec, which a stopped child never does.
func (s Stat) IsPaused() bool {
	isStopped := s.state == "T" || s.state == "t"
	return isStopped || s.IsDead() || s.isWaitingInVfork()
}

// isWaitingInVfork returns false if the kernel does not say where the thread sleeps. The name of
// the function depends on the kernel's version, and on what its compiler has inlined.
func (s Stat) isWaitingInVfork() bool {
	if s.state != "D" {
		return false
	}
	wchan, _ := os.ReadFile(s.dir + "/wchan") // not readable for a process of another user
	function, _, _ := strings.Cut(string(wchan), ".")
	return slices.Contains([]string{"wait_for_vfork_done", "kernel_clone", "_do_fork"}, function)
}

// AllThreads reports whether each thread of a process is seen to match, or is gone.
func AllThreads(pid int, matches func(Stat) bool) bool {
	threads, err := listIDs(procDir(pid) + "/task")
	if err != nil {
		return probePID(pid) == Gone
	}
	for _, id := range threads {
		stat, err := readStatIn(procDir(pid)+"/task/"+strconv.Itoa(id), id)
		if err != nil && probePID(id) == Gone {
			continue
		}
		if err != nil || !matches(stat) {
			return false
		}
	}
	return true
}

// IsBusy reports whether a thread of a process is seen to run, or to wait for the CPU or the disk.
func IsBusy(pid int) bool {
	threads, _ := listIDs(procDir(pid) + "/task") // none for a process that has ended
	return slices.ContainsFunc(threads, func(id int) bool {
		stat, _ := readStatIn(procDir(pid)+"/task/"+strconv.Itoa(id), id) // no state for a thread that has ended
		return stat.state == "R" || stat.state == "D"
	})
}

// Environment returns the variables with which a process was started. There are none for a process of
// another user, unless this one is root.
func Environment(pid int) []string {
	text, _ := os.ReadFile(procDir(pid) + "/environ") // empty after an error
	return strings.Split(string(text), "\x00")
}

// NamespacePIDs returns the pids of a process, from this namespace to its innermost one. There are
// none for a process that cannot be read.
func NamespacePIDs(pid int) []int {
	text, err := os.ReadFile(procDir(pid) + "/status")
	if err != nil {
		return nil
	}
	_, rest, found := strings.Cut(string(text), "\nNSpid:")
	if !found { // a kernel without namespaces
		return []int{pid}
	}
	line, _, _ := strings.Cut(rest, "\n")
	return parseIDs(strings.Fields(line))
}

// PIDNamespace returns the inode of the innermost PID namespace of a process. It is 0 for a process that has ended,
// or that this one may not inspect.
func PIDNamespace(pid int) uint64 {
	var stat unix.Stat_t
	_ = unix.Stat(procDir(pid)+"/ns/pid", &stat) // the inode stays 0
	return stat.Ino
}

// parseIDs leaves out the words that are not numbers.
func parseIDs(words []string) (ids []int) {
	for _, word := range words {
		if id, err := strconv.Atoi(word); err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}

// listIDs lists the processes or threads in a directory of /proc, in ascending order.
func listIDs(dir string) ([]int, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	names, err := f.Readdirnames(0)
	ids := parseIDs(names)
	slices.Sort(ids)
	return ids, err
}

// ListPIDs lists the processes that /proc shows, in ascending order.
func ListPIDs() ([]int, error) { return listIDs("/proc") }
