package node

import (
	"fmt"
	"slices"
)

// stage is the lifecycle state of a hold. A hold only moves down this list, so stages can be compared
// with < and >. There are two exceptions:
//
//   - If a grant ends before its gate has opened, the hold returns to asked, and the node asks again.
//   - If the heir of a scope is gone, the hold returns to resetDue, and the node resets the scope after all.
type stage uint8

const (
	// The hold has no lease yet.
	asked stage = iota

	// The lease is granted, but no work has run under it yet.
	offered
	storing
	claiming
	claimed
	ready
	vanished

	// The caller has the lease.
	restored
	open

	// The hold is lost or released, but the caller's work may still be running.
	draining
	silencing

	// The caller's work has stopped. The node resets the scope if needed, and returns the lease.
	owing
	settling
	resetDue
	resetting
	returning

	// The hold no longer has a lease at the authority.
	remembered
	gone
)

// stages lists for each stage what a hold waits for, and which stages may follow. A "set" is the list of
// the session's leases and requests that the authority sends.
var stages = [...]struct {
	name, waitsFor string
	next           []stage
}{
	asked:      {"asked", "a grant, or a hold of the same operation whose lease it can share", []stage{offered, restored, open, gone}},
	offered:    {"offered", "its caller, if the caller has to claim the grant", []stage{asked, storing, vanished, silencing}},
	storing:    {"storing", "the write of its record to the disk", []stage{asked, claiming, claimed, vanished, silencing}},
	claiming:   {"claiming", "the response to its claim", []stage{asked, claimed, vanished, silencing}},
	claimed:    {"claimed", "the authority to say how long the lease is valid", []stage{asked, ready, vanished, silencing}},
	ready:      {"ready", "the other scopes of its request, and a confirmed session", []stage{asked, vanished, open, silencing}},
	vanished:   {"vanished", "a set that says why its grant has ended", []stage{asked, silencing}},
	restored:   {"restored", "the first set after a restart", []stage{open, silencing}},
	open:       {"open", "its release or its loss", []stage{draining}},
	draining:   {"draining", "the end of its calls", []stage{silencing}},
	silencing:  {"silencing", "the end of its caller's work", []stage{owing}},
	owing:      {"owing", "a session in which to send its release", []stage{settling, remembered, gone}},
	settling:   {"settling", "the outcomes of its effects", []stage{resetDue, returning, remembered, gone}},
	resetDue:   {"reset-due", "a confirmed session, so that the reset hook can run", []stage{resetting}},
	resetting:  {"resetting", "the reset hook", []stage{returning, gone}},
	returning:  {"returning", "the response to its release", []stage{resetDue, remembered, gone}},
	remembered: {"remembered", "its caller to learn of the loss", []stage{gone}},
	gone:       {"gone", "nothing", nil},
}

// String returns the name of the stage.
func (s stage) String() string { return stages[s].name }

// isUnopened reports whether the caller still waits for the hold.
func (s stage) isUnopened() bool { return s < restored }

// isHeld reports whether the lease belongs to the caller.
func (s stage) isHeld() bool { return s == restored || s == open }

// isClosed reports whether the hold is lost or released.
func (s stage) isClosed() bool { return s > open }

// isQuiescent reports whether all work under the hold has ended: that of the caller, and the reset hook.
func (s stage) isQuiescent() bool {
	hasCallerStopped := s > silencing
	hasHookPending := s == resetDue || s == resetting
	return hasCallerStopped && !hasHookPending
}

// setStage moves a hold to its next stage. It panics if the table of stages does not allow the move:
// the node's state can then no longer be trusted, and a restart rebuilds that state from the disk.
func (h *hold) setStage(s stage) {
	from := stages[h.stage]
	if !slices.Contains(from.next, s) {
		panic(fmt.Sprintf("node: the hold on %s is %s and waits for %s: it cannot become %s", h.term.Scope, h.stage, from.waitsFor, s))
	}
	h.stage = s
}
