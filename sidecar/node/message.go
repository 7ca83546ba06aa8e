package node

import (
	"errors"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/nodehealth"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Message is one request to the authority: one of Beat, Fetch, Command, Look and Learn. Its
// response comes back as a Reply.
type Message struct {
	Number  uint64 // rises with each message of a process
	Session string
	Nonce   string
	SentAt  boottime.Instant // durations in the response count from here
	// Until is when the message times out. It is zero for a Command, which is retried until it gets
	// a response or its session ends.
	Until boottime.Instant

	Beat    *lease.Beat // the sender adds the changes of the journal
	Fetch   *Fetch
	Command *Command
	Look    string    // polls the queue position of the request with this id
	Learn   *LeaseRef // fetches the evidence of this lease's scope
}

// Fetch asks for the set of the session. It names what the node believes to be there.
type Fetch struct {
	Leases   []string
	Requests []string
}

// Set is the response to a fetch of the session's leases.
type Set struct {
	Refused   lease.Reason
	Detail    string // of the refusal
	Version   lease.SetVersion
	Remaining time.Duration
	Leases    []SetLease
	Ended     []Ended
	Owed      []lease.Lease // this node's leases that have ended uncleanly and are not settled
	Waiting   []Standing    // requests of the session that wait, and those asked for that the authority knows
	History   string        // opaque; the same in two sets if the store has lost no data between them. Empty: not known
}

// SetLease is one lease with the remainder of its own limit; negative: none.
type SetLease struct {
	lease.Lease
	OwnRemaining  time.Duration
	SupersededFor time.Duration // what is left to its holder, when SupersededBy is set
}

// Ended is a tombstone with who holds the scope now.
type Ended struct {
	Lease     lease.Lease
	Successor *lease.Summary
}

// Standing is the queue position and state of a request, as the authority reports them.
type Standing struct {
	ownership.Place
	State  waitqueue.State
	Reason lease.Reason // why it has left
	Detail string
	Site   string         // with lease.OtherSite: the one to ask
	HeldBy *lease.Summary // who has what it waits for, when that was asked
	Scopes []scope.Scope  // of the request
}

// Evidence is what the authority knows of what a scope's former holders left
// behind.
type Evidence struct {
	Record    lease.Record
	Holder    *lease.Lease // who has it now, the reconciler for example
	Unsettled []lease.Lease
	Effects   []lease.Evidence // open and unknown ones first
	Complete  bool             // every node has reported all the effects that it left
	MayCheck  bool             // the check of a job may reopen the scope
}

// Beat is a heartbeat with what changed among the effects of this node.
type Beat struct {
	lease.Beat
	Effects []effect.Effect
	Health  *nodehealth.Report // nil: nothing new
}

// BeatAnswer is the response to a Beat.
type BeatAnswer struct {
	lease.Answer
	Taken     bool      // the effects need not be sent again
	StoreTime time.Time // for users; zero: the authority sends none
}

// Confirmation asks whether one effect may be sent.
type Confirmation struct {
	Session string
	Nonce   string
	Lease   LeaseRef
	Effect  effect.Effect
}

// Registration is what the uplink sends on a new stream.
type Registration struct {
	Nonce       string
	BootID      string
	LockFile    lease.LockFile
	TTL         time.Duration
	Resume      string
	ResumeNonce string
	Receipts    []Receipt
	Grace       time.Duration
}

// MalformedError says that the authority has rejected a request as invalid.
type MalformedError struct {
	Detail string
	Reason ownership.Reason // for programs; empty: ownership.Refused
}

// Error implements error.
func (e *MalformedError) Error() string { return "authority: " + e.Detail }

func (r *Reply) isMalformed() bool {
	_, is := errors.AsType[*MalformedError](r.Err)
	return is
}

// errorText says why a command was not done.
func (r *Reply) errorText() string {
	if r.Err != nil {
		return r.Err.Error()
	}
	return string(r.Answer.Reason) + reasonSuffix(r.Answer.Detail)
}
