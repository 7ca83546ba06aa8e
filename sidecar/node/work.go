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
	// The first part is for the gate.

	// Publish has the holds that have changed.
	Publish []Entry
	// Trust is nil if it has not changed. Otherwise callers need Node.Renewal.
	Trust *Trust
	// Cut has the holds under which everything in flight must end, for good.
	Cut []ownership.Key
	// Suspend has the holds under which everything in flight must end, but which may be owned again.
	Suspend []ownership.Key
	// Drain has the holds whose open-ended calls must be asked to end. Drained is the response.
	Drain  []ownership.Key
	Forget []ownership.Key

	// The next part is for the journal.

	// Retell has the leases whose settled effects the authority may not know. Only New sets it.
	Retell []string
	// Leave has killed work. Record each effect as unknown, unless its id is known. Sync before the next Write.
	Leave []effect.Effect
	// Undo has the leases whose unknown effects a reset has undone.
	Undo []string
	// Resolve has what others have seen of unknown effects.
	Resolve []lease.Resolution
	// Succeeded has the jobs that have succeeded. Settle their raw connections, unless the sidecar has cut them.
	Succeeded []JobSuccess
	// EndedSteps has an entry for each lease that the job of an ended step still has.
	EndedSteps []EndedStep
	// Failed has the leases whose job has failed. If an outage has stalled an ssh session of one, mark it as unknown.
	Failed []string
	// Crashed has the leases whose command has crashed. Settle that command, if the sidecar has read all else.
	Crashed []string
	// Count has the leases whose effects must be counted. Counted is the response.
	Count []Count

	// The next part is for processes.

	// Reset has the holds whose reset hook must run. ResetEnded is the response.
	Reset []ownership.Term
	// Interrupt has the holds whose reset hook must end.
	Interrupt []ownership.Key
	// Probe asks whether processes still run. It gets a response, Exited, only if all of them have ended.
	Probe []Probe
	// Kill has the holds whose command must be killed, because the supervising caller has not ended it in time.
	Kill []Held
	// Search asks what is left of the processes of an ended hold. Searched is the response.
	Search []Search

	// Ended has the holds that are kept for retries. Store them in one transaction with Write.
	Ended []EndedHold
	// Write must be stored if it has changes. Written is the response.
	Write Write

	// The next part is for the connection.

	// SessionEnded says that earlier messages need no response, and are not sent again.
	SessionEnded bool
	// Reregister asks to end the connection, and to register on a new one.
	Reregister bool
	// Joined is the result of Registered. If it has no error, the connection may be used.
	Joined *Result
	// Closed is the result of Close.
	Closed *Result
	// Send has the messages for the authority. Reply is the response to each.
	Send []Message

	// Answer is the response to the event of a caller.
	Answer Answer
	// Tell has the notices for the callers of holds.
	Tell []Notice
	// Reports are for the log and the metrics.
	Reports []Report

	// Wake is when to call Tick next. It replaces any earlier Wake. If it is zero, no Tick is needed.
	Wake boottime.Instant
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
	Processes []Process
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
