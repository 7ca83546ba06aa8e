package node

import (
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// JobSuccess names the raw connections that are done because their job has succeeded.
type JobSuccess struct {
	Lease string
	Step  ownership.Key // not zero: only those of this hold, which shares the lease
}

// Work is what a step asks for. Do it in the order of the fields. The parts for the gate and the
// journal must be complete before the next part begins, and nothing else is waited for.
type Work struct {
	// For the gate.
	Publish []Entry         // holds that have changed
	Trust   *Trust          // nil: unchanged. Otherwise callers need Node.Renewal
	Cut     []ownership.Key // end everything in flight, for good
	Suspend []ownership.Key // end everything in flight; the hold may be owned again
	Drain   []ownership.Key // ask open-ended calls to end; answered by Drained
	Forget  []ownership.Key

	// For the journal.
	Retell    []string           // set only by New: leases whose settled effects the authority may not know
	Leave     []effect.Effect    // killed work: record it as unknown, unless its id is known. Sync before the next Write
	Undo      []string           // leases whose unknown effects a reset has undone
	Resolve   []lease.Resolution // what others have seen of unknown effects
	Succeeded []JobSuccess       // settle their raw connections, unless the sidecar has cut them
	Failed    []string           // leases whose job has failed: make the ssh sessions unknown that an outage has stalled
	Crashed   []string           // leases: settle their killed command, if the sidecar has read all else
	Count     []Count            // answered by Counted

	// For processes.
	Reset     []ownership.Term // run the reset hook; answered by ResetEnded
	Interrupt []ownership.Key  // end the reset hook
	Probe     []Probe          // answered by Exited, or not at all
	Kill      []Held           // kill the command of a supervising caller, which has not ended it in time
	Search    []Search         // answered by Searched

	Ended []EndedHold // to keep for retries; store them in one transaction with Write
	Write Write       // if it has changes; answered by Written

	// For the connection.
	SessionEnded bool      // earlier messages need no response, and are not sent again
	Reregister   bool      // end the connection, and register on a new one
	Joined       *Result   // the result of Registered: without an error the connection may be used
	Closed       *Result   // the result of Close
	Send         []Message // answered by Reply

	Answer  Answer   // to the event of a caller
	Tell    []Notice // to the callers of these holds
	Reports []Report // for the log and the metrics

	Wake boottime.Instant // when to call Tick next; it replaces any earlier Wake; zero: none
}

// Result ends something that took more than one step.
type Result struct{ Err error }

// Answer is the immediate response to a caller's event.
type Answer struct {
	Hold ownership.Key // the hold that Start has made
	Err  error         // ErrNoHold, *CommandIDError
}

// Count asks the journal which effects of a lease have no outcome. The journal answers when none
// is open any more, or at Until.
type Count struct {
	Lease string
	Until boottime.Instant // zero: at once

	purpose purpose
	hold    ownership.Key
}

// purpose is what a Count is needed for.
type purpose uint8

const (
	toRelease purpose = iota
	toGiveBack
	toAccount
	toLearn
	toForget
)

// Probe asks whether any of these processes still runs.
type Probe struct {
	Hold      ownership.Key
	Processes []Binding
}

// Report is an event for the log and the metrics.
type Report struct {
	What   What
	Lease  LeaseRef // if it is about one
	Detail string
	Count  int // the number of unknown effects; for HeartbeatFailed, the number of the attempt

	From ownership.State // HoldChanged
	Term *ownership.Term // HoldChanged, HoldRestored
}

// What is the kind of a Report, and its message in the log.
type What string

const (
	HoldChanged      What = "hold"
	HoldRestored     What = "hold restored"
	HoldSuspended    What = "hold suspended at its hard deadline"
	LeaseReclaimed   What = "lease reclaimed after a failover"
	ReclaimRefused   What = "lease not reclaimed after a failover"
	ClockJumped      What = "clock event"
	HeartbeatRenewed What = "heartbeat renewed"
	HeartbeatRefused What = "heartbeat refused"
	HeartbeatFailed  What = "heartbeat"
	FetchFailed      What = "fetch set"
	ClaimFailed      What = "claim"
	ReleaseFailed    What = "release"
	LeftUnknown      What = "released a lease with unknown effects"
	SessionRefused   What = "session refused"
	SessionClosed    What = "session closed"
	AccountFailed    What = "account"
	AccountRefused   What = "account refused"
	AccountUnknown   What = "accounted for a lease; a person has to resolve its unknown effects"
	AccountSettled   What = "lease settled"
	NotCovered       What = "cannot account for a lease, because the journal begins after its grant; a person has to resolve the scope"
	ResultFailed     What = "record the result of a lease"
	ResultRefused    What = "the authority has not recorded the ordinal or the failed reset of a lease"
	LearnFailed      What = "learn what became of effects"
	ConvertFailed    What = "convert the use of a delegation"
	UsesNotReported  What = "report the uses of delegations"

	SurvivorsFound       What = "processes of an ended hold still run; its scope is released when they have ended"
	SurvivorsEnded       What = "the last process of an ended hold has ended"
	SurvivorsNotReported What = "report the processes of an ended hold"
)
