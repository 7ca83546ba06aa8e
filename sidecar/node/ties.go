package node

import (
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// ties knows which requests lie inside or around each other (DESIGN 4.9). A command works under all
// of their leases, so it can be suspended only with all of them.
//
// A tie needs less proof than a shared lease: a wrong one costs the grace, and a missing one lets a
// command resume beside a successor. A node without a grace has none.
type ties struct {
	*Node
	byProcess map[string]holdSet        // first holds, by the process for which they are held
	byJob     map[ownership.Job]holdSet // first holds that are detached or pausable, by their outermost job
}

// tieState is what ties knows of one request.
type tieState struct {
	callerChain []string // the process that has asked and its ancestors, in the form of processChain
	indexedAs   string   // its key in byProcess
	tied        holdSet  // the first holds of the requests inside and around it
	lacksGrace  bool     // one of these cannot be suspended
}

// ProcessID names the process of b as Spared and Ancestors do.
func (b Binding) ProcessID() string { return fmt.Sprintf("%d@%d", b.PID, b.StartTime) }

// Spares reports whether a child of the process of b is no part of its work. It takes a ProcessID.
func (b Binding) Spares(child string) bool { return slices.Contains(strings.Fields(b.Spared), child) }

// noteCallers keeps the ancestry of a new request, which its records store.
func (n *ties) noteCallers(r *request) {
	if n.cfg.Grace == 0 {
		return
	}
	for _, caller := range r.Callers {
		r.callerChain = append(r.callerChain, caller.ProcessID())
	}
}

// indexRequest lets later requests find r, under its present binding.
func (n *ties) indexRequest(r *request) {
	if n.cfg.Grace == 0 {
		return
	}
	n.unindexRequest(r)
	if process := r.process(); process.PID != 0 {
		r.indexedAs = process.ProcessID()
		addToSet(n.byProcess, r.indexedAs, r.holds[0])
	}
	if r.Job != "" && (r.isDetached() || r.Binding.Pausable) {
		addToSet(n.byJob, r.Job.Root(), r.holds[0])
	}
}

func (n *ties) unindexRequest(r *request) {
	removeFromSet(n.byProcess, r.indexedAs, r.holds[0])
	removeFromSet(n.byJob, r.Job.Root(), r.holds[0])
}

// tieRequest ties r to the requests around it, and to those of its job. Call it after each change of a
// binding, and when the gates open.
func (n *ties) tieRequest(r *request) {
	if n.cfg.Grace == 0 {
		return
	}
	n.indexRequest(r)
	for _, key := range r.enclosing {
		if outer := n.holds.byKey[key]; outer != nil {
			r.tieTo(outer.request)
		}
	}
	n.tieToAncestors(r, r.callerChain)
	if r.Binding.Pausable {
		n.tieToAncestors(r, r.Binding.processChain())
		for own := range n.byProcess[r.indexedAs] {
			r.tieTo(own.request)
		}
	}
	n.tieToJob(r)
	n.reviewGraces(r)
}

// tieToAncestors ties r to the requests of the processes above the first one of chain.
func (n *ties) tieToAncestors(r *request, chain []string) {
	for i := 1; i < len(chain); i++ {
		for outer := range n.byProcess[chain[i]] {
			if !outer.request.Binding.Spares(chain[i-1]) {
				r.tieTo(outer.request)
			}
		}
	}
}

// tieToJob ties the detached holds of a job to its commands. They have no process, and a step presents
// the key of only one of them.
func (n *ties) tieToJob(r *request) {
	if !r.isDetached() && !r.Binding.Pausable {
		return
	}
	for first := range n.byJob[r.Job.Root()] {
		other := first.request
		sameJob := r.UID == other.UID && !r.isOfAnotherJob(other)
		if sameJob && r.isDetached() != other.isDetached() {
			r.tieTo(other)
		}
	}
}

func (r *request) tieTo(other *request) {
	if r != other {
		r.addTie(other)
		other.addTie(r)
	}
}

func (r *request) addTie(other *request) {
	if r.tied == nil {
		r.tied = holdSet{}
	}
	r.tied[other.holds[0]] = true
}

// forgetRequest unties r after its last hold is removed.
func (n *ties) forgetRequest(r *request) {
	n.unindexRequest(r)
	for first := range r.tied {
		delete(first.request.tied, r.holds[0])
	}
	r.tied = nil
}

// reviewGraces decides again whether r, and each request that is tied to it, can have a grace.
func (n *ties) reviewGraces(r *request) {
	n.reviewGrace(r)
	for first := range r.tied {
		n.reviewGrace(first.request)
	}
}

// reviewGrace tells a caller beforehand that its command could not resume. That command then gets TERM
// in time, where a paused one could only be killed.
func (n *ties) reviewGrace(r *request) {
	lacksGrace := r.Binding.Pausable && n.needsUnpausableHold(r)
	if lacksGrace == r.lacksGrace {
		return
	}
	r.lacksGrace = lacksGrace
	for _, h := range r.holds {
		if h.stage.isHeld() {
			n.holds.markChanged(h)
		}
	}
}

// needsUnpausableHold reports whether the command of r needs a hold that ends at the hard deadline.
func (n *ties) needsUnpausableHold(r *request) bool {
	for first := range r.tied {
		for _, h := range first.request.holds {
			canBeSuspended := h.isPausable() || h.isGated()
			if h.stage.isHeld() && !canBeSuspended && n.needsHold(r, h) {
				return true
			}
		}
	}
	return false
}

// needsHold reports whether the command of r may not resume without h, a hold that is tied to it. Of a
// detached hold it needs only the lease, which a step that shares it can keep.
func (n *ties) needsHold(r *request, h *hold) bool {
	keepsLease := func(sharer *hold) bool {
		return sharer.isPausable() && (sharer.request == r || r.tied[sharer.request.holds[0]])
	}
	return !h.request.isDetached() || !slices.ContainsFunc(n.holds.byLease[h.term.Lease], keepsLease)
}

// listDependentHolds returns the holds that may not resume without h, the oldest first. They are the holds
// of the same request, and the holds of paused commands. A gated hold depends on no other request, just as
// when there is no outage.
func (n *ties) listDependentHolds(h *hold) []*hold {
	dependent := slices.Clone(h.request.holds)
	for _, first := range h.request.tied.oldestFirst() {
		if !first.request.isGated() && n.needsHold(first.request, h) {
			dependent = append(dependent, first.request.holds...)
		}
	}
	return dependent
}
