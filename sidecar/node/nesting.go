package node

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// This file decides whether a request is nested in a hold (DESIGN 3, Request 6). An equal lineage
// does not show that: parallel jobs of a pipeline have one, and so has a retry beside its first attempt.

// isInside reports whether r is proven to be nested in the hold outer. Both have the same user, and
//
//   - r has presented the key of outer, or of a hold inside it; or
//   - r has the lineage of outer or a part of it, and the process of outer has started r's process; or
//   - r has a part of that lineage, and comes from the same process, or is a step of a detached hold.
//
// Only a key nests a request in a hold of another job.
func (r *request) isInside(outer *hold) bool {
	o := outer.request
	switch {
	case r == o || r.UID != o.UID:
		return false
	case slices.Contains(r.enclosing, outer.term.Key):
		return true
	case !lease.PartOf(r.Lineage, o.Lineage) || r.isOfAnotherJob(o):
		return false
	case r.Lineage == o.Lineage:
		return r.descendsFrom(o) && r.process() != o.process()
	default:
		return r.descendsFrom(o) || r.isStepOf(o)
	}
}

// isOfAnotherJob reports whether r and o are known to be of different jobs.
func (r *request) isOfAnotherJob(o *request) bool {
	bothKnown := r.Job != "" && o.Job != ""
	return bothKnown && !r.Job.Includes(o.Job) && !o.Job.Includes(r.Job)
}

// isStepOf reports whether r is of the job that has left o detached. If o has no job, as after
// --keep-on-failure, its lineage is all that names it. A request with an identity is judged by that alone.
func (r *request) isStepOf(o *request) bool {
	switch {
	case !o.isDetached():
		return false
	case o.Job != "":
		return r.Job.Includes(o.Job)
	}
	return r.Job == "" && r.Parent == ownership.Key{}
}

// isInsideDeviceHold reports whether r has presented the key of a hold on a device, or of one inside such a hold.
func (n *sharing) isInsideDeviceHold(r *request) bool {
	return slices.ContainsFunc(r.enclosing, func(key ownership.Key) bool {
		outer := n.holds.byKey[key]
		return outer != nil && outer.term.Scope.Kind() == scope.Device
	})
}

// descendsFrom reports whether the caller of r is the process of o, or a descendant of it.
func (r *request) descendsFrom(o *request) bool {
	return o.process().PID != 0 && slices.Contains(r.Callers, o.process())
}

// process returns the process for which a request holds its scopes. It is zero if that is unknown, and
// for a detached hold.
func (r *request) process() Binding {
	switch {
	case r.Binding.PID != 0:
		return Binding{PID: r.Binding.PID, StartTime: r.Binding.StartTime}
	case r.Binding.Detach > 0 || len(r.Callers) == 0:
		return Binding{}
	}
	return r.Callers[0]
}

// joinParent nests a new request in the hold whose key it presents. A request without a lineage gets the
// parent's, followed by a slash and the last ten characters of id.
func (n *sharing) joinParent(r *request, id string) {
	parent := n.enterParent(r)
	if parent != nil && r.Lineage == "" && parent.Lineage != "" {
		r.Lineage = parent.Lineage + "/" + id[len(id)-10:]
	}
}

// enterParent nests r in the hold whose key it presents, and in all that enclose that one. It returns the
// request of that hold, or nil if the user of r has none with that key.
func (n *sharing) enterParent(r *request) *request {
	parent := n.holds.byKey[r.Parent]
	if parent == nil || parent.request.UID != r.UID {
		return nil
	}
	for _, key := range parent.request.enclosing {
		if n.holds.byKey[key] != nil {
			r.enclosing = append(r.enclosing, key)
		}
	}
	for _, h := range parent.request.holds {
		r.enclosing = append(r.enclosing, h.term.Key)
	}
	return parent.request
}

// nestIn records that r is inside outer, for the requests that will present a key of r.
func (r *request) nestIn(outer *hold) {
	if !slices.Contains(r.enclosing, outer.term.Key) {
		r.enclosing = append(r.enclosing, outer.term.Key)
	}
}
