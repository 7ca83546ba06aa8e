package localapi

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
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
	children, err := toProcess(caller).Children()
	isSpared := func(p observe.Process) bool { return caller.Spares(toBinding(p).ProcessID()) }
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
