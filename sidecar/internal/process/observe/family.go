package observe

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// hasChildLists is false on a kernel without CONFIG_PROC_CHILDREN.
var hasChildLists = sync.OnceValue(func() bool {
	_, err := os.Stat("/proc/self/task/" + strconv.Itoa(os.Getpid()) + "/children")
	return err == nil
})

// ChildPIDs lists the children of a process, with zombies and hidden ones. Its cost does not grow with
// the processes of the machine. It can miss a child while another one is reaped (proc_tid_children(5)).
func ChildPIDs(pid int) ([]int, error) {
	if !hasChildLists() {
		byParent, err := scanChildren()
		return byParent[pid], err
	}
	lists, err := readChildLists(pid)
	return lists.children, err
}

// childLists is one reading of the lists of children of a process. Each thread has a list of its own.
type childLists struct {
	threads, children []int // in ascending order
}

func readChildLists(pid int) (childLists, error) {
	threads, err := listIDs(procDir(pid) + "/task")
	if err != nil {
		return childLists{}, err
	}
	var children []int
	for _, id := range threads {
		list, err := os.ReadFile(procDir(pid) + "/task/" + strconv.Itoa(id) + "/children")
		if err != nil && probePID(id) != Gone {
			return childLists{}, err
		}
		children = append(children, parseIDs(strings.Fields(string(list)))...)
	}
	slices.Sort(children)
	return childLists{threads: threads, children: children}, nil
}

// scanChildren reads the parent of each process that /proc shows.
func scanChildren() (byParent map[int][]int, err error) {
	pids, err := ListPIDs()
	byParent = map[int][]int{}
	for _, pid := range pids {
		if stat, err := ReadStat(pid); err == nil {
			byParent[stat.Parent] = append(byParent[stat.Parent], pid)
		}
	}
	return byParent, err
}

// Children lists the children of p that are not gone. It fails if p may have others.
func (p Process) Children() ([]Process, error) {
	pids, err := ChildPIDs(p.PID)
	var children []Process
	for _, pid := range pids {
		stat, readErr := ReadStat(pid)
		switch {
		case readErr != nil && probePID(pid) != Gone:
			children = append(children, Process{PID: pid})
		case readErr == nil && stat.Parent == p.PID && !stat.hasExited(): // else the pid may name another process by now
			children = append(children, stat.Process())
		}
	}
	switch p.State() { // last, because the lists were read by the pid alone
	case Gone:
		return nil, nil
	case Unknown:
		return nil, ErrUnknown
	case Alive:
	}
	return children, err
}

// WithDescendants returns roots and their descendants that are not gone, parents first. Unlike
// ListDescendants it reads each list once, so it can miss a process while a sibling is reaped.
func WithDescendants(roots []Process) []Process {
	return walkTrees(roots, func(parent Process) []Process {
		children, _ := parent.Children() // after an error, the parent stands for them
		return children
	})
}

// walkTrees returns roots and everything below them, each once, parents first.
func walkTrees[P comparable](roots []P, listChildren func(P) []P) []P {
	var all []P
	seen := map[P]bool{} // a pid that is reused during the walk can make a loop
	for queue := slices.Clone(roots); len(queue) > 0; queue = queue[1:] {
		p := queue[0]
		if seen[p] {
			continue
		}
		seen[p] = true
		all = append(all, p)
		queue = append(queue, listChildren(p)...)
	}
	return all
}

// Ancestry returns p, its parent, and so on, as far as this process sees them.
func (p Process) Ancestry() []Process {
	var out []Process
	for pid, latest := p.PID, p.StartTime; pid != 0; {
		stat, err := ReadStat(pid)
		if err != nil || stat.StartTime > latest { // the pid was reused: no parent is younger than its child
			break
		}
		out = append(out, stat.Process())
		pid, latest = stat.Parent, stat.StartTime
	}
	return out
}

// FindByVariable lists the other processes that were started with an entry "NAME=value" in their
// environment, not before a start time. It finds only those whose Environment it can read.
func FindByVariable(entry string, notBefore uint64) ([]Process, error) {
	pids, err := ListPIDs()
	var found []Process
	for _, pid := range pids {
		stat, err := ReadStat(pid)
		if err != nil || pid == os.Getpid() || stat.StartTime < notBefore {
			continue
		}
		p := stat.Process()
		if slices.Contains(Environment(pid), entry) && p.State() == Alive {
			found = append(found, p)
		}
	}
	return found, err
}
