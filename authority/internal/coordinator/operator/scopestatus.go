package operator

import (
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/forecast"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/text/safetext"
)

// ScopeStatus says whether a job can get a scope, or else why not.
type ScopeStatus string

// The statuses. The first that applies counts.
const (
	StatusElsewhere   ScopeStatus = "other-site"
	StatusQuarantined ScopeStatus = "quarantined"
	StatusDrained     ScopeStatus = "drained"
	StatusFrozen      ScopeStatus = "frozen"
	StatusResetting   ScopeStatus = "resetting"
	StatusBlocked     ScopeStatus = "blocked"
	StatusReserved    ScopeStatus = "reserved"
	StatusHeld        ScopeStatus = "held"
	StatusUnreachable ScopeStatus = "unreachable" // a device: none of the nodes that it is limited to is alive
	StatusKept        ScopeStatus = "kept"        // nobody holds it, and a request for several is served first
	StatusFree        ScopeStatus = "free"
)

// StatusSilent is only ever one of the other statuses: the session of a holder has expired.
const StatusSilent ScopeStatus = "silent"

// DeriveStatus returns the status of the scope, and why no job gets it now. The reason is empty for a scope that
// is free, or simply held. All views print the result, and choose no word themselves.
func (f *ScopeFacts) DeriveStatus() (status ScopeStatus, reason string) {
	drain := f.InForce(reservation.Drain)
	freeze := f.InForce(reservation.Freeze)
	reserved := f.InForce(reservation.Units)
	elsewhere := f.Rules.CheckOwnedHere(f.Record.Scope)
	switch {
	case elsewhere != nil:
		return StatusElsewhere, elsewhere.Detail
	case f.Record.State == lease.Quarantined:
		return StatusQuarantined, f.Record.Reason
	case drain != nil && f.findReset() != nil && f.findReset().IsStopped:
		return StatusDrained, drain.String() + "; " + f.findReset().String()
	case drain != nil:
		return StatusDrained, drain.String()
	case freeze != nil:
		return StatusFrozen, freeze.String()
	case f.Record.State == lease.Blocked:
		return f.deriveBlockedStatus()
	case f.findHookNode() != "":
		return StatusResetting, "node " + f.findHookNode() + " is checking its health"
	case reserved != nil:
		return StatusReserved, reserved.String()
	case len(f.Held) > 0:
		return f.deriveHeldStatus()
	}
	return f.deriveIdleStatus()
}

// findHookNode returns the node that holds the scope to run its hook, or "".
func (f *ScopeFacts) findHookNode() string {
	for _, l := range f.Held {
		if l.Purpose == lease.Clean {
			return l.Node
		}
	}
	return ""
}

func (f *ScopeFacts) deriveBlockedStatus() (ScopeStatus, string) {
	switch r := f.findReset(); {
	case r != nil && r.IsFailing:
		return StatusBlocked, r.String() + f.device.describeSilentResetNodes()
	case r != nil && r.IsAutomatic:
		return StatusResetting, r.String() + f.device.describeSilentResetNodes()
	case f.findHookNode() != "":
		return StatusResetting, f.Record.Reason
	case r != nil && r.IsOverdue:
		return StatusBlocked, "its reset is overdue: " + f.Record.Reason + f.device.describeSilentResetNodes()
	}
	return StatusBlocked, f.Record.Reason
}

// deriveHeldStatus gives a reason if a holder keeps the scope for more than its work.
func (f *ScopeFacts) deriveHeldStatus() (ScopeStatus, string) {
	for _, l := range f.Held {
		switch {
		case f.device.isResetUnderLease:
			return StatusResetting, "node " + l.Node + " is resetting it after " + l.Holder.String()
		case f.isSilent(l):
			return StatusHeld, "node " + l.Node + " of its holder is silent"
		case hasSurvivors(l):
			return StatusHeld, "it waits for the end of " + l.Survivors() + " on node " + l.Node
		}
	}
	if f.device.hasFormerLabels {
		return StatusHeld, "it keeps its former labels until it is reset"
	}
	return StatusHeld, ""
}

func (f *ScopeFacts) isSilent(l lease.Lease) bool { return forecast.IsSilent(f.Rules, l, f.Sessions) }

func hasSurvivors(l lease.Lease) bool { return l.Survivors() != "" }

// deriveIdleStatus is for an open scope without a lease or a reservation.
func (f *ScopeFacts) deriveIdleStatus() (ScopeStatus, string) {
	s, d := f.Record.Scope, &f.device
	barred := f.Rules.CheckSiteMayGrant(s.String(), false)
	missed := decide.DescribeMissedReset(f.Rules, f.Record)
	first := slices.IndexFunc(f.Queue, func(w waitqueue.Waiter) bool {
		return w.IsSet() && blocksLaterRequests(w, s) && !w.LetsPass(s, f.Rules.Now)
	})
	switch {
	case barred != nil:
		return StatusFrozen, barred.Detail
	case len(d.silentNodes) > 0:
		return StatusUnreachable, "none of its nodes is alive: " + safetext.JoinFirst(d.silentNodes, maxNamedNodes, ", ")
	case missed != "" && f.Policy.ResetHook != lease.NoResetHook:
		return StatusResetting, "the next request starts its reset, because " + missed
	case d.alias != nil:
		return StatusHeld, d.alias.Describe()
	case first >= 0:
		return StatusKept, f.Queue[first].Holder.String() + " is served first, and waits for other scopes too"
	case d.setAsideFor != "":
		return StatusKept, d.setAsideJob + " starts next, and waits for another device"
	}
	return StatusFree, ""
}

// ListOtherStatuses returns what else closes a scope with the given status, and StatusSilent if it applies.
func (f *ScopeFacts) ListOtherStatuses(status ScopeStatus) (others []ScopeStatus) {
	note := func(other ScopeStatus, applies bool) {
		if applies && other != status {
			others = append(others, other)
		}
	}
	note(StatusBlocked, f.Record.State == lease.Blocked && status != StatusResetting)
	note(StatusDrained, f.InForce(reservation.Drain) != nil)
	note(StatusFrozen, f.InForce(reservation.Freeze) != nil)
	note(StatusReserved, f.InForce(reservation.Units) != nil)
	note(StatusSilent, slices.ContainsFunc(f.Held, f.isSilent))
	return others
}

// The words of Explanation.State, beside the stored states of a closed scope (DESIGN 3, Scope 3).
const (
	StateFree     = "free"
	StateKept     = "kept" // nobody holds it, and a waiting request is served first
	StateOwned    = "owned"
	StateDraining = "draining"
	StateCleaning = "cleaning"
)

// projectState returns the word of Explanation.State. Unlike the status, it ignores reservations and devices.
func (f *ScopeFacts) projectState() string {
	switch l := f.mainLease(); {
	case l == nil && isClosed(f.Record):
		return string(f.Record.State)
	case l == nil && f.findFirstServed() != nil:
		return StateKept
	case l == nil:
		return StateFree
	case l.State == lease.Draining && l.Session != "":
		return StateDraining
	case l.Purpose == lease.Clean:
		return StateCleaning
	}
	return StateOwned
}

// findFirstServed returns the waiting request that is served before any new one, or nil.
func (f *ScopeFacts) findFirstServed() *waitqueue.Waiter {
	for i, w := range f.Queue {
		if blocksLaterRequests(w, f.Record.Scope) {
			return &f.Queue[i]
		}
	}
	return nil
}
