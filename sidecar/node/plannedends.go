package node

import (
	"maps"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/epoch"
)

// maxReportDelay is how long the report of a planned end may take. The authority counts its duration from
// the arrival, so a slower one is sent again.
const maxReportDelay = 5 * time.Second

// plannedEnds tells the authority when the time of a detached hold is over. Only users read that. The node
// alone ends such a hold, so a report that is lost or late changes no lease.
type plannedEnds struct {
	*Node
	planned    map[string]boottime.Instant // by lease; zero: it had a planned end, and has none any more
	unreported map[string]bool             // by lease
	inFlight   map[string]bool             // by lease; one at a time keeps the reports in order
	generation epoch.Generation            // of the last heartbeat; 0: none yet
}

// reviewLease reports the planned end of a lease if that has changed.
func (n *plannedEnds) reviewLease(id string) {
	isHeld := func(h *hold) bool { return h.stage.isHeld() }
	if !slices.ContainsFunc(n.holds.byLease[id], isHeld) { // its release follows
		delete(n.planned, id)
		delete(n.unreported, id)
		return
	}
	end := n.findPlannedEnd(id)
	if end == n.planned[id] {
		return
	}
	n.planned[id] = end
	n.unreported[id] = true
	n.sendIfUnreported(id)
}

// findPlannedEnd returns when the last detached hold of a lease ends. It is zero if a hold around them lasts
// for as long as its caller. The steps inside them do not count.
func (n *plannedEnds) findPlannedEnd(id string) (end boottime.Instant) {
	var outermost *hold
	for _, h := range n.holds.byLease[id] {
		if !h.stage.isHeld() {
			continue
		}
		if outermost == nil || h.number < outermost.number {
			outermost = h
		}
		end = max(end, h.request.Binding.Until)
	}
	if outermost == nil || !outermost.request.isDetached() {
		return 0
	}
	return end
}

// onGeneration handles the generation of a heartbeat, and retries what is unreported. A new one may follow a
// data loss.
func (n *plannedEnds) onGeneration(g epoch.Generation) {
	if n.generation != 0 && g != n.generation {
		for id := range n.planned {
			n.repeatReport(id)
		}
	}
	n.generation = g
	for _, id := range slices.Sorted(maps.Keys(n.unreported)) {
		n.sendIfUnreported(id)
	}
}

// repeatReport sends the planned end of a lease again after the next heartbeat.
func (n *plannedEnds) repeatReport(id string) {
	if _, isPlanned := n.planned[id]; isPlanned {
		n.unreported[id] = true
	}
}

func (n *plannedEnds) sendIfUnreported(id string) {
	if !n.unreported[id] || n.inFlight[id] || !n.session.isActive() {
		return
	}
	holds := n.holds.byLease[id]
	if len(holds) == 0 || holds[0].isUse() { // the authority learns of a use when it is converted
		return
	}
	var in time.Duration
	if end := n.planned[id]; end != 0 {
		in = max(end.Sub(n.now.Boot), time.Nanosecond)
	}
	delete(n.unreported, id)
	n.inFlight[id] = true
	n.session.sendCommand(plannedEndCommand{LeaseRef: holds[0].leaseRef(), endIn: in}.toCommand())
}

// handleReportReply does not retry a rejected report, because the authority would reject it again.
func (n *plannedEnds) handleReportReply(r *Reply) {
	id := r.To.Command.plannedEnd.Lease
	delete(n.inFlight, id)
	hasFailed := r.Err != nil && !r.isMalformed()
	if hasFailed || n.now.Boot.Sub(r.To.SentAt) > maxReportDelay {
		n.repeatReport(id)
		return
	}
	n.sendIfUnreported(id)
}

func (n *plannedEnds) onSessionEnded() {
	clear(n.planned)
	clear(n.unreported)
	clear(n.inFlight)
}
