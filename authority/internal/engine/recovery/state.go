package recovery

import (
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
)

// State is where a replica is in its admission and in a recovery. The zero value is Starting.
type State uint8

// The states.
const (
	Starting State = iota // it waits for the recovery of other replicas, and then registers
	Applying              // it waits for its admission
	Serving
	Recovering    // it waits for the check-ins of all replicas, and for the replay
	DeclaringLoss // it registers the failover as a data loss
)

// Event is something that can change the State of a replica.
type Event uint8

// The events.
const (
	NewGeneration     Event = iota // it has registered, and its generation has changed
	Applied                        // it has asked for admission
	Admitted                       // a roster of its own history lists it as a member
	FailedOver                     // it has found a new timeline that no replica has registered with
	GaveUp                         // Judge has found that the recovery cannot complete
	DeclarationFailed              // the registration of the data loss has brought no new generation
)

type transitions map[Event]State

// states says where each event takes a replica. An event that is not
// listed leaves the state as it is. So only a new generation ends a recovery.
var states = [...]struct {
	name     string
	isSealed bool
	next     transitions
}{
	Starting:      {"starting", false, transitions{NewGeneration: Applying}},
	Applying:      {"applying", false, transitions{Admitted: Serving, FailedOver: Recovering}},
	Serving:       {"serving", false, transitions{NewGeneration: Applying, Applied: Applying, FailedOver: Recovering}},
	Recovering:    {"recovering", true, transitions{NewGeneration: Applying, GaveUp: DeclaringLoss}},
	DeclaringLoss: {"declaring-loss", true, transitions{NewGeneration: Applying, DeclarationFailed: Recovering}},
}

// String returns its name.
func (s State) String() string { return states[s].name }

// IsSealed reports whether the log is closed. The replica must then send no response of its generation.
func (s State) IsSealed() bool { return states[s].isSealed }

// After returns the state that follows an event.
func (s State) After(e Event) State {
	if next, changes := states[s].next[e]; changes {
		return next
	}
	return s
}

// Step is what a replica does when the store is not as it has left it.
type Step uint8

// The steps.
const (
	Recover        Step = iota // check in, and end the recovery if that is possible
	DeclareLoss                // the database is another one, or lacks the row or the generation of the replica
	DeclareOwnLoss             // it lacks commits of the replica, so the generation in force was used beyond it
	Register                   // another replica has raised the generation, and nothing of this one is lost
	ApplyAgain                 // a member has retired the replica
	AwaitAdmission
)

// ChooseStep compares a roster with the identity and the generation that the replica knows.
func ChooseStep(c Config, r store.Roster, identity store.Identity, generation epoch.Generation) Step {
	own, hasRow := FindReplica(r, c.Replica)
	hasAllCommits := HasAllCommits(c, r)
	hasRisen := r.Generation > generation
	continuesHistory := r.Generation == generation || (hasRisen && hasAllCommits)
	switch {
	case IsFailover(r) && hasRow && continuesHistory:
		return Recover
	case !hasRow, r.Generation < generation, r.Registered != r.Identity:
		return DeclareLoss
	case !hasAllCommits:
		return DeclareOwnLoss
	case r.Identity != identity, hasRisen:
		return Register
	case own.Membership == store.Retired:
		return ApplyAgain
	}
	return AwaitAdmission
}
