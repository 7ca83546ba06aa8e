package localapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// A command is killed in rounds, because its processes fork and change parents meanwhile.
const (
	killPause  = 5 * time.Millisecond
	killRounds = 200
	// cutKillTimeout is how long the cut of a hold waits for the first round. Reads of /proc
	// can block.
	cutKillTimeout = 100 * time.Millisecond
)

// withSupervision marks the children that the process of b starts from now on as its command. A shell
// that has replaced itself by that process can have left others, such as the tee of "> >(tee log)".
func withSupervision(b node.Binding) node.Binding {
	var spared []string
	for _, child := range Children(b.PID) {
		spared = append(spared, child.ProcessID())
	}
	b.Supervised, b.Spared = true, strings.Join(spared, " ")
	return b
}

// listCommand returns the descendants of a supervising caller that are not gone, parents first, except for
// its spared children and theirs. The caller is a subreaper, so processes that have left their group,
// session or parent are still below it (prctl(2), PR_SET_CHILD_SUBREAPER). It fails if it cannot list the
// children of the caller.
func listCommand(caller node.Binding) ([]observe.Process, error) {
	children, err := observe.Process(caller.Process).Children()
	isSpared := func(p observe.Process) bool { return caller.Spares(node.Process(p).ProcessID()) }
	return observe.WithDescendants(slices.DeleteFunc(children, isSpared)), err
}

// KillCommand kills the command of a supervising caller. The caller lives on, and can report the loss.
//
// KillCommand returns the number of processes that it has signalled. It fails if it cannot see the
// caller, or if a process is left after about a second.
func KillCommand(caller node.Binding) (killed int, err error) {
	return killInRounds(caller, func() {})
}

func killInRounds(caller node.Binding, afterRound func()) (killed int, err error) {
	if caller.PID == 0 {
		return 0, errors.New(callerNotVisible)
	}
	signalled := map[observe.Process]bool{}
	for round, empty := 0, 0; round < killRounds; round++ {
		err = killOnce(caller, signalled)
		afterRound()
		empty++
		if err != nil {
			empty = 0
		}
		if empty == 2 { // one round can miss a process while it changes its parent
			break
		}
		_ = clock.Wait(context.Background(), clock.System(), killPause) // the context never ends
	}
	return len(signalled), err
}

// killOnce signals each process of the command. It returns an error about one that it has found.
func killOnce(caller node.Binding, signalled map[observe.Process]bool) error {
	processes, left := listCommand(caller)
	for _, p := range processes {
		switch err := p.Kill(); {
		case err == nil:
			signalled[p] = true
			if left == nil {
				left = fmt.Errorf("process %d has not ended after KILL", p.PID)
			}
		case !errors.Is(err, os.ErrProcessDone):
			left = fmt.Errorf("kill process %d (%s): %w", p.PID, p.Name(), err)
		}
	}
	return left
}

// newEffectKiller returns the function that kills the command of an effect at the cut of its hold.
func (s *Server) newEffectKiller(caller node.Binding, t ownership.Term) func() {
	return func() {
		ctx, done := context.WithTimeout(context.Background(), cutKillTimeout)
		go func() {
			defer done()
			if _, err := killInRounds(caller, done); err != nil {
				s.cfg.Log.Error("cannot kill the command of an effect: its scope is released when it has ended", zap.String("node", s.cfg.Node),
					zap.Stringer("scope", t.Scope), zap.Stringer("epoch", t.Epoch), zap.Int("pid", caller.PID), zap.Error(err))
			}
		}()
		<-ctx.Done()
	}
}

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
		p := observe.Process(known.Process)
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
		if !observe.Process(tree.Supervisor.Process).HasBegunToExit() {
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
		out = append(out, node.Survivor{Process: node.Process(p), Name: safetext.Visible(p.Name())})
	}
	return out
}
