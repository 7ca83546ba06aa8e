package overview

import (
	"cmp"

	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
)

// State is the one word that a list says about a lease, a case or a node. A scope has one only for its urgency.
type State string

// The states of leases and scopes. Those of nodes are the conditions of package nodehealth.
const (
	Blocked     State = "blocked"
	Asked       State = "asked"  // of a case: a force release waits for a second operator
	Silent      State = "silent" // the session of the holder has expired
	Overdue     State = "overdue"
	Uncertain   State = "uncertain"
	Flapping    State = "flapping"
	Quarantined State = "quarantined"
	Frozen      State = "frozen"
	Drained     State = "drained"
	Draining    State = "draining"
	Cleaning    State = "cleaning"
	Resetting   State = "resetting" // waits for its reset hook, which needs no operator
	Reopening   State = "reopening" // is blocked until the time of reopen_after is over, which needs no operator
	Claimed     State = "claimed"   // to be reconciled
	Owned       State = "owned"
	Revoked     State = "revoked"
)

// Compare orders states: what a user must decide, what may settle by itself, what is broken,
// what is closed on purpose, and the rest.
func (s State) Compare(o State) int { return cmp.Compare(s.urgencyRank(), o.urgencyRank()) }

// NeedsOperator reports whether nothing changes until somebody acts.
func (s State) NeedsOperator() bool { return s == Blocked || s == Quarantined || s == Drained }

func (s State) urgencyRank() int {
	switch s {
	case Blocked, Asked:
		return 0
	case Silent, State(nodehealth.DiskFull), State(nodehealth.DiskFailing), State(nodehealth.WrongClock), State(nodehealth.CannotRunJobs):
		return 1
	case Overdue:
		return 2
	case Uncertain:
		return 3
	case Flapping, State(nodehealth.Crashed), State(nodehealth.Stalled), State(nodehealth.Rebooted):
		return 4
	case Quarantined:
		return 5
	case Frozen, Drained:
		return 6
	case Draining, Cleaning, Resetting, Reopening, Claimed:
		return 7
	default:
		return 8
	}
}
