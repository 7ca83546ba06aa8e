package leader

import (
	"fmt"
	"maps"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// This file decides when a process that has lost its hold may lead again.
//
// A leader with client-go's Recovery never stops its work, and renews for as long as the Lease names it. That
// work may continue under a new hold only if the scope still has the epoch that was lost. Another holder raises
// it, and so does a force release. The process then needs a new election.

// loss is how the leadership of a process has ended against its will.
type loss struct {
	refusal  gate.Refusal
	identity string
	mark     mark
	retryAt  boottime.Instant // when it may be elected again; zero: it has not tried to renew yet

	acquireTime string      // of the Lease that it held; empty: none of its writes counts as a recovery
	epoch       epoch.Epoch // of its last hold, which the scope must still have for a recovery
	hidesLease  bool        // a recovery was rejected, and the process has not read the Lease since
}

// isRecovery reports whether w continues the term that was lost. It is false for nil.
func (lost *loss) isRecovery(w leaseWrite) bool {
	return lost != nil && lost.acquireTime != "" && lost.acquireTime == w.acquireTime
}

// addFormerLocked remembers the loss of l, and forgets those of processes that have exited.
func (e *election) addFormerLocked(l *leadership, refusal gate.Refusal) {
	maps.DeleteFunc(e.former, func(p process, _ *loss) bool { return !p.isAlive() })
	e.former[l.process] = &loss{refusal: refusal, identity: l.identity, mark: l.mark, acquireTime: l.acquireTime, epoch: l.epoch}
}

// checkNotFormerLocked rejects the renewals of a former leader for one duration of the Lease. That is
// longer than its renew deadline, so one that does not recover stops leading before it can be elected again.
func (e *election) checkNotFormerLocked(p process, w leaseWrite) *gate.Refusal {
	lost, now := e.former[p], e.clock.Boot()
	if lost == nil {
		return nil
	}
	if lost.retryAt == 0 {
		lost.retryAt = now.Add(w.duration)
	}
	if now.Before(lost.retryAt) {
		return new(lost.refusal)
	}
	if w.isCreate {
		lost.acquireTime = "" // a leader that recovers never creates the Lease
	}
	return nil
}

// findEpochToRecover returns the epoch that the scope must have if w is a recovery, and otherwise nil.
func (e *election) findEpochToRecover(p process, w leaseWrite) *epoch.Epoch {
	e.mu.Lock()
	defer e.mu.Unlock()
	if lost := e.former[p]; lost.isRecovery(w) {
		return new(lost.epoch)
	}
	return nil
}

// recordRecoveryLocked notes the result of the acquire for a recovery, and returns its refusal.
func (e *election) recordRecoveryLocked(l *leadership, refused *gate.Refusal) *gate.Refusal {
	lost := e.former[l.process]
	switch {
	case lost == nil: // the process has exited
	case refused == nil:
		lost.epoch = l.epoch // if the write of the Lease fails, this hold must not count as that of another
	case refused.Term.Reason == ownership.VersionConflict:
		return e.rejectRecoveryLocked(lost)
	}
	return refused
}

func (e *election) rejectRecoveryLocked(lost *loss) *gate.Refusal {
	lost.hidesLease = true
	refused := lost.refusal
	refused.Detail += fmt.Sprintf(". It cannot recover, because its work may be outdated: "+
		"restart the controller, or let it run a new election for the Lease %s", e.lease)
	return &refused
}

// shouldHideLease is true for the first read of the Lease after a rejected recovery. If the Lease is missing,
// a leader that recovers gives up, and a candidate tries to create it. Both would otherwise retry for ever.
func (e *election) shouldHideLease(c *caller) bool {
	for p, lost := range e.listRejectedRecoveries() {
		socket, refused := c.findSocket()
		if refused == nil && p.hasSocket(socket) {
			e.mu.Lock()
			defer e.mu.Unlock()
			lost.hidesLease = false
			return true
		}
	}
	return false
}

func (e *election) listRejectedRecoveries() map[process]*loss {
	e.mu.Lock()
	defer e.mu.Unlock()
	rejected := maps.Clone(e.former)
	maps.DeleteFunc(rejected, func(_ process, lost *loss) bool { return !lost.hidesLease })
	return rejected
}
