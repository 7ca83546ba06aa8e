package localapi

import (
	"cmp"
	"slices"

	"github.com/forgeyard/concurrency/shared/plaintext"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// SearchProcesses returns the processes of an ended hold that are not known to be gone, ordered by pid. It
// kills those that have lost their supervisor, because nobody else would. Reads of /proc can block.
func SearchProcesses(s node.Search) []node.Survivor {
	var supervised, orphans []observe.Process
	var unknown []node.Survivor
	for _, tree := range s.Trees {
		found, hasSupervisor, err := searchTree(tree)
		if err != nil {
			unknown = []node.Survivor{{}}
		}
		if hasSupervisor {
			supervised = append(supervised, found...)
		} else {
			orphans = append(orphans, found...)
		}
	}
	for _, known := range s.Known {
		p := observe.Process{PID: known.PID, StartTime: known.StartTime}
		if p.PID != 0 && !slices.Contains(supervised, p) && p.State() != observe.Gone {
			orphans = append(orphans, p)
		}
	}
	orphans = observe.WithDescendants(orphans)
	killOrphans(orphans)
	return append(unknown, toSurvivors(append(supervised, orphans...))...)
}

// searchTree lists the descendants of the supervisor. Once that has begun to exit, it also finds the processes
// by their variable: an exiting process closes its connections and loses its children before it is gone.
func searchTree(tree node.ProcessTree) (found []observe.Process, hasSupervisor bool, err error) {
	if tree.Supervisor.PID != 0 {
		found, err = listCommand(tree.Supervisor)
		if err == nil && len(found) == 0 { // one pass can miss a process while it changes its parent
			found, err = listCommand(tree.Supervisor)
		}
		if !toProcess(tree.Supervisor).HasBegunToExit() {
			return found, true, err
		}
	}
	marked, err := observe.FindByVariable(tree.Variable, tree.Supervisor.StartTime)
	return append(found, marked...), false, err
}

// killOrphans spares the topmost parents while there is a process that may not be signalled. An inner
// supervisor is among them, and adopts whatever that process starts.
func killOrphans(orphans []observe.Process) {
	isChild, isParent := map[observe.Process]bool{}, map[observe.Process]bool{}
	if slices.ContainsFunc(orphans, func(p observe.Process) bool { return !observe.CanSignal(p.PID) }) {
		for _, p := range orphans {
			children, _ := p.Children() // one that cannot be read cannot be killed either
			for _, child := range children {
				isParent[p], isChild[child] = true, true
			}
		}
	}
	for _, p := range orphans {
		if isChild[p] || !isParent[p] {
			_ = p.Kill() // the next search shows what is left
		}
	}
}

func toSurvivors(processes []observe.Process) (out []node.Survivor) {
	slices.SortFunc(processes, func(a, b observe.Process) int { return cmp.Compare(a.PID, b.PID) })
	for _, p := range slices.Compact(processes) {
		out = append(out, node.Survivor{PID: p.PID, StartTime: p.StartTime, Name: plaintext.Visible(p.Name())})
	}
	return out
}
