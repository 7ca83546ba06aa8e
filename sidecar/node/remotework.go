package node

import (
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// RemoteWorkEnded says that the work of a Binding with Remote has reported its end.
type RemoteWorkEnded struct{ Hold ownership.Key }

func (e RemoteWorkEnded) apply(n *Node) { n.withHold(e.Hold, n.remoteWork.onEndReported) }

// remoteWork waits for a command on another machine. Its caller passes each deadline of the hold on as a permit,
// and the command ends by its own clock when its last permit is over. Nothing on this machine shows an earlier end:
// neither the death of the caller, nor a release, which somebody else may have sent (DESIGN 6.9).
type remoteWork struct {
	*Node
	// latestDeadline is the latest deadline that this process or a former one may have told a caller.
	latestDeadline boottime.Instant
}

// awaitLastPermit begins the wait for a hold that has just ended. Such a hold gives no further permit.
func (n *remoteWork) awaitLastPermit(h *hold) {
	if h.request.Binding.Remote {
		n.quiescence.pinAppliedVersion(h)
		n.timers.set(h, endPermits, n.latestDeadline.Add(n.quiescence.killTime()))
	}
}

// mayHavePermit reports whether the command of an ended hold may still run.
func (n *remoteWork) mayHavePermit(h *hold) bool { return n.timers.dueAt(h, endPermits) != 0 }

func (n *remoteWork) onPermitsOver(h *hold) {
	n.quiescence.noteWorkEnd(h)
	n.quiescence.releaseIfWorkStopped(h)
}

// onEndReported makes the holds of a request ordinary ones. If a crash loses that, the next process waits longer.
func (n *remoteWork) onEndReported(named *hold) {
	named.request.Binding.Remote = false
	for _, h := range named.request.holds {
		n.timers.cancel(h, endPermits)
		if h.hasRecordToUpdate() {
			n.records.putHold(h)
		}
		n.quiescence.releaseIfWorkStopped(h)
	}
}
