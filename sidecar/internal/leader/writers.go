package leader

import (
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// This file decides which processes may write under a leader's hold, and which may write the Lease.

// findCallerHold runs for each request, because a connection can outlive a leadership or precede it. The gate
// still has to admit the request, so one that is delayed after this check cannot use a later hold.
func (e *election) findCallerHold(w http.ResponseWriter, c *caller) (ownership.Key, *gate.Refusal) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.admitted != nil && c.admitted == e.findLeader() {
		return c.admitted.key, nil
	}
	socket, refused := c.findSocket()
	if refused != nil {
		return ownership.Key{}, refused
	}
	l, refused := e.findLeadership(findSender(socket, e.listControllers()))
	if refused == nil && c.openedUnder != l {
		refused = l.checkNotInherited(socket)
		if refused != nil {
			w.Header().Set("Connection", "close") // so that the retry has a connection of its own
		}
	}
	if refused != nil {
		return ownership.Key{}, refused
	}
	c.admitted = l
	return l.key, nil
}

// findLeader returns nil unless a process is elected.
func (e *election) findLeader() *leadership {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.findLeaderLocked()
}

func (e *election) findLeaderLocked() *leadership {
	e.endIfLostLocked()
	if e.current == nil || !e.current.elected {
		return nil
	}
	return e.current
}

// listControllers returns the process that has the scope, and then the former leaders.
func (e *election) listControllers() []process {
	e.mu.Lock()
	defer e.mu.Unlock()
	former := slices.Collect(maps.Keys(e.former))
	if e.current == nil {
		return former
	}
	return append([]process{e.current.process}, former...)
}

// findLeadership returns the leadership under which a process may write.
func (e *election) findLeadership(from sender) (*leadership, *gate.Refusal) {
	e.mu.Lock()
	defer e.mu.Unlock()
	l := e.findLeaderLocked()
	if l != nil && l.process == from.controller {
		if !l.coversProcess(from.process) {
			return nil, l.explainUncovered(from.process)
		}
		return l, nil
	}
	if lost := e.former[from.controller]; lost != nil {
		return nil, new(lost.refusal)
	}
	return nil, e.newStandbyRefusal("this process has not renewed it, and does not descend from the leader " +
		"(a process whose parent has exited, or that has changed its user, no longer does)")
}

// coversProcess reports whether p is the leader, or has inherited its mark under this hold. l must be elected.
func (l *leadership) coversProcess(p process) bool {
	if p == l.process {
		return true
	}
	m := p.readMark()
	if m == 0 || l.mark == 0 {
		return false
	}
	return m == l.mark || m == l.process.readMark() // the election of another Lease may have marked the leader since
}

// explainUncovered says why a descendant of the leader may not write.
func (l *leadership) explainUncovered(p process) *gate.Refusal {
	if l.mark == 0 {
		return &gate.Refusal{
			Code: gate.CodeNoHold,
			Detail: fmt.Sprintf("the sidecar could not mark the leader %q, "+
				"so the processes that it starts cannot write; nothing was sent. The sidecar's log has the cause", l.identity),
		}
	}
	if l.previous != nil && l.previous.mark == p.readMark() {
		refused := l.previous.refusal
		refused.Detail = fmt.Sprintf("process %d belongs to an earlier hold of its controller, which must start it again: %s", p.PID, refused.Detail)
		return &refused
	}
	return &gate.Refusal{
		Code: gate.CodeNoHold,
		Detail: fmt.Sprintf("process %d, or a parent of it, was started before "+
			"its controller %q was last elected; nothing was sent. The controller must start it again", p.PID, l.identity),
	}
}

// checkNotInherited is for a connection that is older than the hold. An old child may have inherited it, and
// nothing tells its requests from those of the leader. That child may be an orphan, so this reads every process.
func (l *leadership) checkNotInherited(socket jobnet.SocketOwner) *gate.Refusal {
	pids, err := observe.ListPIDs()
	if err != nil {
		return &gate.Refusal{Code: gate.CodeRouteDenied, Detail: "find the calling process: " + err.Error()}
	}
	for _, p := range listHolders(socket, pids) {
		if !l.coversProcess(p) {
			return &gate.Refusal{
				Code: gate.CodeNoHold,
				Detail: fmt.Sprintf("this connection is also open in process %d, which was "+
					"started before %q was last elected; nothing was sent. Retry on a new connection", p.PID, l.identity),
			}
		}
	}
	return nil
}

// findLeaseWriter returns the calling process, unless a leader or a former leader has started it. It caches no
// result, because a child may have taken over the connection.
func (e *election) findLeaseWriter(c *caller) (process, *gate.Refusal) {
	socket, refused := c.findSocket()
	if refused != nil {
		return process{}, refused
	}
	from := findSender(socket, e.listControllers())
	if from == (sender{}) {
		return c.findCandidate(socket)
	}
	if from.isDescendant() {
		return process{}, e.newDescendantRefusal(from)
	}
	return from.process, nil
}

// checkNotDescendant is for a request that changes the Lease and elects nobody, such as a DELETE.
func (e *election) checkNotDescendant(c *caller) *gate.Refusal {
	socket, refused := c.findSocket()
	if refused != nil {
		return refused
	}
	if from := findSender(socket, e.listControllers()); from.isDescendant() {
		return e.newDescendantRefusal(from)
	}
	return nil
}

func (e *election) newDescendantRefusal(from sender) *gate.Refusal {
	return e.newStandbyRefusal(fmt.Sprintf("only the controller in process %d may write it, and no process that it has started", from.controller.PID))
}
