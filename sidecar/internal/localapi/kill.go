package localapi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/clock"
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
		spared = append(spared, formatProcessID(child))
	}
	b.Supervised, b.Spared = true, strings.Join(spared, " ")
	return b
}

func formatProcessID(b node.Binding) string { return fmt.Sprintf("%d@%d", b.PID, b.StartTime) }

// KillCommand kills the descendants of a supervising caller, except for its spared children and
// theirs. The caller is a subreaper, so processes that have left their group, session or parent are
// still below it (prctl(2), PR_SET_CHILD_SUBREAPER). It lives on, and can report the loss.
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
	k := commandKill{spared: strings.Fields(caller.Spared), signalled: map[node.Binding]bool{}}
	for round, empty := 0, 0; round < killRounds; round++ {
		k.left = nil
		k.killChildren(caller)
		afterRound()
		if empty++; k.left != nil {
			empty = 0
		}
		if empty == 2 { // one round can miss a process while it changes its parent
			break
		}
		_ = clock.Wait(context.Background(), clock.System(), killPause) // the context never ends
	}
	return len(k.signalled), k.left
}

// commandKill is the state of KillCommand.
type commandKill struct {
	spared    []string
	signalled map[node.Binding]bool
	left      error // about a process that this round has found alive
}

func (k *commandKill) killChildren(parent node.Binding) {
	// A pid counts only with its start time: either one may name a stranger by now.
	children := slices.DeleteFunc(Children(parent.PID), func(child node.Binding) bool {
		ppid, err := readProcStatField(child.PID, 4)
		return err != nil || int(ppid) != parent.PID || slices.Contains(k.spared, formatProcessID(child))
	})
	if !hasStartTime(parent) {
		return
	}
	for _, child := range children {
		k.killProcess(child)
		k.killChildren(child)
	}
}

// killProcess signals through a pidfd, which cannot come to name another process
// (pidfd_send_signal(2)).
func (k *commandKill) killProcess(p node.Binding) {
	fd, err := unix.PidfdOpen(p.PID, 0)
	if err == nil {
		defer unix.Close(fd)
		if !hasStartTime(p) || hasExited(fd) {
			return
		}
		err = unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0)
	}
	switch {
	case err == nil:
		k.signalled[p] = true
		if k.left == nil {
			k.left = fmt.Errorf("process %d has not ended after KILL", p.PID)
		}
	case !errors.Is(err, unix.ESRCH):
		k.left = fmt.Errorf("kill process %d (%s): %w", p.PID, processName(p.PID), err)
	}
}

func hasStartTime(p node.Binding) bool {
	started, err := StartTime(p.PID)
	return err == nil && started == p.StartTime
}

// newEffectKiller returns the function that kills the command of an effect at the cut of its hold.
func (s *Server) newEffectKiller(caller node.Binding, t ownership.Term) func() {
	return func() {
		ctx, done := context.WithTimeout(context.Background(), cutKillTimeout)
		go func() {
			defer done()
			if _, err := killInRounds(caller, done); err != nil {
				s.cfg.Log.Error("the command of an effect may work beside the next holder: kill it", zap.String("node", s.cfg.Node),
					zap.Stringer("scope", t.Scope), zap.Stringer("epoch", t.Epoch), zap.Int("pid", caller.PID), zap.Error(err))
			}
		}()
		<-ctx.Done()
	}
}
