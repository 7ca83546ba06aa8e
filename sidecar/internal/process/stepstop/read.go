//go:build linux

package stepstop

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// jobEntry begins the entry that `forgeyard acquire` gives to the following steps.
const jobEntry = "FORGEYARD_JOB_ID="

// DescribeSteps notes what only the caller shows of the root that it has named. The caller ends long before a search.
func DescribeSteps(root, caller observe.Process, job ownership.Job) node.JobSteps {
	ancestry := caller.Ancestry()
	at := slices.Index(ancestry, root)
	script := findTopmostScript(ancestry[:max(at, 0)], job)
	top, _ := readProcess(root, job)
	isScriptOfOtherJob := top.carriesOtherJob && script.PID != 0
	steps := node.JobSteps{
		IsDeclared:    true,
		RootPID:       root.PID,
		RootStart:     root.StartTime,
		ScriptPID:     script.PID,
		ScriptStart:   script.StartTime,
		IsRootForeign: at < 0 || isScriptOfOtherJob,
	}
	if countNamespaces(root.PID) == countNamespaces(caller.PID) { // the root itself may belong to another user
		steps.Namespace = observe.PIDNamespace(caller.PID)
	}
	return steps
}

// findTopmostScript takes a process and its ancestors. It returns zero if none of them is a script.
func findTopmostScript(ancestry []observe.Process, job ownership.Job) observe.Process {
	for _, id := range slices.Backward(ancestry) {
		if p, _ := readProcess(id, job); p.isShell && !p.isFork { // zero if it has ended
			return id
		}
	}
	return observe.Process{}
}

// readRoot reports false if the root has ended, or is not visible.
func readRoot(s node.StepSearch) (root, bool) {
	top, isAlive := readTree(observe.Process(s.Steps.Root()), s.Job)
	if !isAlive {
		return root{}, false
	}
	r := root{process: top, isWatched: s.IsRootWatched, isForeign: s.Steps.IsRootForeign}
	r.isInit = readInnermostPID(top.id.PID) == 1
	if r.isInit {
		namespace := cmp.Or(observe.PIDNamespace(top.id.PID), s.Steps.Namespace)
		r.entered = readEntered(top.id, namespace, s.Job)
	}
	if r.isScript() && !r.carriesJob {
		// A shell is only the runner while the script that has acquired the lease runs below it.
		script, isRunning := readTree(observe.Process{PID: s.Steps.ScriptPID, StartTime: s.Steps.ScriptStart}, s.Job)
		if isRunning {
			return root{process: script}, true
		}
	}
	return r, true
}

// readEntered returns the other processes in the PID namespace of first whose parent is outside.
func readEntered(first observe.Process, namespace uint64, job ownership.Job) (entered []process) {
	depth := countNamespaces(first.PID)
	pids, _ := observe.ListPIDs() // without /proc, the root was not found either
	for _, pid := range pids {
		stat, err := observe.ReadStat(pid)
		if err != nil || pid == first.PID || countNamespaces(pid) != depth {
			continue
		}
		parentDepth := countNamespaces(stat.Parent)
		isParentAbove := parentDepth > 0 && parentDepth < depth
		if stat.Parent != 0 && !isParentAbove {
			continue
		}
		if p, isAlive := readTree(stat.Process(), job); isAlive && isInNamespace(p, namespace) {
			entered = append(entered, p)
		}
	}
	return entered
}

// isInNamespace asks the children of a process that may not be inspected, such as su.
func isInNamespace(p process, namespace uint64) bool {
	if own := observe.PIDNamespace(p.id.PID); own != 0 {
		return own == namespace
	}
	return slices.ContainsFunc(p.children, func(child process) bool { return isInNamespace(child, namespace) })
}

// countNamespaces returns 1 for a process of this PID namespace, and 0 for one that is not visible.
func countNamespaces(pid int) int { return len(observe.NamespacePIDs(pid)) }

// readInnermostPID returns the pid that a process has for itself, or 0.
func readInnermostPID(pid int) int {
	pids := observe.NamespacePIDs(pid)
	if len(pids) == 0 {
		return 0
	}
	return pids[len(pids)-1]
}

// readTree is readProcess with all processes below.
func readTree(id observe.Process, job ownership.Job) (process, bool) {
	p, isAlive := readProcess(id, job)
	if !isAlive {
		return process{}, false
	}
	children, _ := id.Children() // a hidden one cannot show the id either
	for _, child := range children {
		if below, isAlive := readTree(child, job); isAlive {
			p.children = append(p.children, below)
		}
	}
	return p, true
}

// readProcess reports false if the process has ended, or is not visible.
func readProcess(id observe.Process, job ownership.Job) (process, bool) {
	stat, err := observe.ReadStat(id.PID)
	if err != nil || stat.Process() != id || id.State() != observe.Alive {
		return process{}, false
	}
	carried := readJob(id.PID)
	return process{
		id:              id,
		session:         stat.Session,
		carriesJob:      job.Includes(carried),
		carriesOtherJob: carried != "" && !job.Includes(carried) && !carried.Includes(job),
		isFork:          stat.IsForkWithoutExec(),
		isShell:         observe.IsShell(id.PID),
		isForgeyard:     strings.HasPrefix(filepath.Base(observe.Program(id.PID)), "forgeyard"),
	}, true
}

// readJob returns the id with which a process was started, or "".
func readJob(pid int) ownership.Job {
	for _, entry := range observe.Environment(pid) {
		if id, isJob := strings.CutPrefix(entry, jobEntry); isJob {
			return ownership.Job(id)
		}
	}
	return ""
}
