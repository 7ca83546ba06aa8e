package saga

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/scope"
)

// Place is one scope, with the site that owns it.
type Place struct {
	Domain string // the name of the site
	Scope  scope.Scope
}

// String names the scope and its site.
func (p Place) String() string { return fmt.Sprintf("%s in %s", p.Scope, p.Domain) }

// compare is the order in which every saga takes its places.
func (p Place) compare(o Place) int {
	return cmp.Or(strings.Compare(p.Domain, o.Domain), p.Scope.ID().Compare(o.Scope.ID()))
}

// Action is what a step does to its place.
type Action string

// The actions. Reserve and Hold leave something behind, which Cancel and Release
// take away.
const (
	Reserve Action = "reserve" // reserve it, as soon as nobody else has it reserved
	Await   Action = "await"   // wait until its current holder has released it
	Hold    Action = "hold"    // turn the reservation into a hold
	Cancel  Action = "cancel"  // release the reservation
	Release Action = "release" // release the hold
)

// Step is one action at one place.
type Step struct {
	Action Action
	Place  Place
}

// String is the step in words.
func (s Step) String() string { return fmt.Sprintf("%s %s", s.Action, s.Place) }

// Plan is the steps of a saga, in order. Nothing is held before everything is
// reserved and free.
type Plan []Step

// NewPlan orders the places. It refuses none at all, and one that is named twice.
func NewPlan(places []Place) (Plan, error) {
	if len(places) == 0 {
		return nil, errors.New("no place is named")
	}
	places = slices.SortedFunc(slices.Values(places), Place.compare)
	for i, p := range places[1:] {
		if p == places[i] {
			return nil, fmt.Errorf("%s is named twice", p)
		}
	}
	var plan Plan
	for _, a := range []Action{Reserve, Await, Hold} {
		for _, p := range places {
			plan = append(plan, Step{a, p})
		}
	}
	return plan, nil
}

// Undo returns the steps that compensate for p, in reverse order.
func (p Plan) Undo() Plan {
	var undo Plan
	for _, s := range slices.Backward(p) {
		switch s.Action {
		case Reserve:
			undo = append(undo, Step{Cancel, s.Place})
		case Hold:
			undo = append(undo, Step{Release, s.Place})
		case Await, Cancel, Release:
		}
	}
	return undo
}

// Run does the steps in order. When one fails everything up to it is undone, it
// too, since what failed may have happened all the same. The error is a
// *FailedError.
func (p Plan) Run(do func(Step) error) error {
	for i, s := range p {
		err := do(s)
		if err == nil {
			continue
		}
		failed := &FailedError{Step: s, Err: err}
		for _, u := range p[:i+1].Undo() {
			if err := do(u); err != nil {
				failed.Left = append(failed.Left, fmt.Errorf("%s: %w", u, err))
			}
		}
		return failed
	}
	return nil
}

// FailedError says which step of a saga failed. Err is why: of package client, or
// the context's.
type FailedError struct {
	Step Step
	Err  error
	Left []error // what could not be undone, and ends by itself
}

func (e *FailedError) Error() string {
	text := fmt.Sprintf("%s: %s", e.Step, e.Err)
	for _, left := range e.Left {
		text += fmt.Sprintf("; it ends by itself: %s", left)
	}
	return text
}

// Unwrap returns why the step failed.
func (e *FailedError) Unwrap() error { return e.Err }
