package refusal

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// MostOfScope is the most holders, and the most earlier requests, that a picture shows for one
// scope.
const MostOfScope = 4

// View is what is known of leases and queues at one moment. Draw does not change what the
// functions return.
type View interface {
	// Held returns the leases of a scope that have not ended.
	Held(scope.Scope) []lease.Lease
	// Before returns some of the requests that are served before w in the queue of a scope, in
	// their order, and how many there are at least.
	Before(s scope.Scope, w waitqueue.Waiter) ([]waitqueue.Waiter, int)
	// Waiting returns the waiting requests of an operation and of its parts.
	Waiting(lineage string) []waitqueue.Waiter
}

// Before is View.Before over the requests that are known. A parked request lets others pass.
func Before(known []waitqueue.Waiter, s scope.Scope, w waitqueue.Waiter) []waitqueue.Waiter {
	var out []waitqueue.Waiter
	for _, other := range known {
		if other.ID != w.ID && other.State == waitqueue.Waiting && other.Parked == "" && other.Key().Compare(w.Key()) < 0 &&
			slices.ContainsFunc(other.ScopeRequests, func(a waitqueue.ScopeRequest) bool { return a.Scope == s && other.Takes(a) }) {
			out = append(out, other)
		}
	}
	slices.SortFunc(out, func(a, b waitqueue.Waiter) int { return a.Key().Compare(b.Key()) })
	return out
}

// TrimSharedTail returns the requests that have to end before a shared request that follows all of them. That one
// starts together with the shared requests right before it.
func TrimSharedTail(before []waitqueue.Waiter) []waitqueue.Waiter {
	for len(before) > 0 && before[len(before)-1].Options.Shared {
		before = before[:len(before)-1]
	}
	return before
}

// Draw builds the tree of what w waits for. The jobs of a scope appear once, where they are met first.
func Draw(w waitqueue.Waiter, v View) Picture {
	d := pictureBuilder{root: w, view: v, drawn: map[scope.Scope]bool{}, left: MaxBlockers}
	return d.buildPicture([]waitqueue.Waiter{w})
}

type pictureBuilder struct {
	root  waitqueue.Waiter
	view  View
	drawn map[scope.Scope]bool
	left  int
}

// candidate is a blocker with its own waiting requests.
type candidate struct {
	Blocker
	waits []waitqueue.Waiter
}

// buildPicture draws the jobs that are in the way of the requests of one job.
func (d *pictureBuilder) buildPicture(requests []waitqueue.Waiter) Picture {
	var p Picture
	var found []candidate
	for _, w := range requests {
		for _, a := range w.ScopeRequests {
			if d.drawn[a.Scope] || !w.Takes(a) {
				continue
			}
			d.drawn[a.Scope] = true
			if len(found) >= d.left { // the scope is not read, so it may be free
				continue
			}
			ahead, queued := d.listWaitersAhead(a.Scope, w)
			mayJoinShared := w.Options.Shared && queued == 0
			holders, held := d.listHolders(a.Scope, mayJoinShared)
			found = slices.Concat(found, holders, ahead)
			p.More += held + queued
		}
	}
	found = found[:min(len(found), d.left)]
	d.left -= len(found)
	p.More -= len(found)
	for _, c := range found {
		if !c.Cycle {
			c.WaitsFor = d.buildPicture(c.waits)
		}
		p.Blockers = append(p.Blockers, c.Blocker)
	}
	return p
}

// listHolders returns some holders of a scope, and how many there are. Those that wait come first.
func (d *pictureBuilder) listHolders(s scope.Scope, skipsShared bool) ([]candidate, int) {
	var stuck, running []candidate
	for _, l := range d.view.Held(s) {
		runsBeside := l.Units() == 0 || skipsShared && l.IsShared()
		if runsBeside || l.KeptFor(d.root.Lineage) {
			continue
		}
		own := lease.PartOf(d.root.Lineage, l.Lineage) // an heir waits for its own operation on purpose
		c := candidate{Scope: s, Relation: Holds, Job: HolderOf(l), Cycle: own && !d.root.Heir}
		if l.Lineage != "" && !own {
			c.waits = d.view.Waiting(l.Lineage)
		}
		if c.Cycle || len(c.waits) > 0 {
			stuck = append(stuck, c)
		} else {
			running = append(running, c)
		}
	}
	all := append(stuck, running...)
	return all[:min(len(all), MostOfScope)], len(all)
}

// listWaitersAhead returns some requests that are served before w, and how many there are.
func (d *pictureBuilder) listWaitersAhead(s scope.Scope, w waitqueue.Waiter) ([]candidate, int) {
	before, count := d.view.Before(s, w)
	if hasAll := count <= len(before); w.Options.Shared && hasAll {
		before = TrimSharedTail(before)
		count = len(before)
	}
	var out []candidate
	for _, other := range before[:min(len(before), MostOfScope)] {
		out = append(out, candidate{
			Scope: s, Relation: Ahead, Job: Requester(other), Cycle: other.ID == d.root.ID,
			waits: []waitqueue.Waiter{other},
		})
	}
	return out, max(count, len(before))
}
