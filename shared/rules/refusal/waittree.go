package refusal

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/scope"
)

// MaxBlockers is the most entries of a picture, at all depths together.
const MaxBlockers = 24

// Relation says why a job is in the way.
type Relation string

const (
	Holds    Relation = "holds"    // it holds the scope
	Ahead    Relation = "ahead"    // it waits for the scope, and is served first
	Replaces Relation = "replaces" // it is the newer request of a group
	// Hidden stands for the jobs on a scope that the reader may not see. Scope and Job are zero.
	Hidden Relation = "hidden"
)

// Picture is what one job waits for, as a tree.
type Picture struct {
	Blockers []Blocker `json:"blockers,omitempty"`
	More     int       `json:"more,omitempty"` // at least so many others are in its way too
}

// Blocker is a job that is in the way of another one.
type Blocker struct {
	Scope    scope.Scope `json:"scope,omitzero"`
	Relation Relation    `json:"relation"`
	Job      Job         `json:"job"`
	// Cycle says that the job belongs to the operation of the request at the root, which
	// therefore waits for itself.
	Cycle    bool    `json:"cycle,omitempty"`
	WaitsFor Picture `json:"waits_for,omitzero"`
}

// Only returns the picture for a reader. One Hidden entry replaces the jobs on scopes that the
// reader may not see, together with what those wait for.
func (p Picture) Only(visible func(scope.Scope) bool) Picture {
	out := Picture{More: p.More}
	for _, b := range p.Blockers {
		switch {
		case visible(b.Scope):
			b.WaitsFor = b.WaitsFor.Only(visible)
			out.Blockers = append(out.Blockers, b)
		case !slices.ContainsFunc(out.Blockers, func(b Blocker) bool { return b.Relation == Hidden }):
			out.Blockers = append(out.Blockers, Blocker{Relation: Hidden})
		}
	}
	return out
}

// Hides reports whether the picture has a Hidden entry.
func (p Picture) Hides() bool {
	return slices.ContainsFunc(p.Blockers, func(b Blocker) bool { return b.Relation == Hidden || b.WaitsFor.Hides() })
}

// truncate returns a copy with at most so many entries. A job keeps its own blockers before it keeps
// what those wait for.
func (p Picture) truncate(most int) Picture { return p.truncateToBudget(&most) }

func (p Picture) truncateToBudget(left *int) Picture {
	kept := min(len(p.Blockers), *left)
	*left -= kept
	out := Picture{More: p.More + len(p.Blockers) - kept}
	for _, b := range p.Blockers[:kept] {
		b.WaitsFor = b.WaitsFor.truncateToBudget(left)
		out.Blockers = append(out.Blockers, b)
	}
	return out
}
