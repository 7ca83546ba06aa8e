package node

import (
	"errors"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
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
	Waiting   []QueueStatus // requests of the session that wait, and those asked for that the authority knows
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

// QueueStatus is the queue position and state of a request, as the authority reports them.
type QueueStatus struct {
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

	ReopenDenied bool // this node may not reopen the scope

	// These fields are set only for a closed scope.
	Finished  []lease.Evidence // the effects that have succeeded or failed
	Checklist *lease.Checklist
	ReopensIn time.Duration // until it reopens by itself under reopen_after; zero: it does not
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

// Command is one mutating request to the authority. It has one action.
type Command struct {
	ID       string
	Session  string
	Nonce    string
	Acquire  *AcquireCommand
	Cancel   *CancelCommand
	Claim    *LeaseRef
	Reclaim  *ReclaimCommand
	Release  *ReleaseCommand
	Cleaned  *CleanedCommand
	Account  *AccountCommand
	Result   *ResultCommand
	Resolve  *ResolveCommand
	GiveBack *GiveBackCommand
	Drain    *DrainCommand
	Convert  *ConvertCommand
	Report   *ReportCommand
	Close    bool // ends the session, and every hold of the node with it

	// NothingLeftIn goes with Close: in this generation the node has nothing more to report. 0: it may have.
	NothingLeftIn epoch.Generation

	// Exactly one of these is set together with Result, which is its form for a Link.
	lateResult *lateResultCommand
	survivors  *survivorsCommand
	plannedEnd *plannedEndCommand
}

// AcquireCommand asks for a scope, or for several at once.
type AcquireCommand struct {
	Request       string // ULID: its name in the authority's queues
	LeaseRequests []LeaseRequest
	Holder        lease.Holder
	Purpose       lease.Purpose
	Wait          time.Duration // 0: answered at once
	Live          bool          // the grant may be live without a claim
	Covered       bool          // the covers of its leases are on disk, so that also holds under the policy reconcile
	BasicOptions

	MissedTurn bool // its caller has left a grant unclaimed, so it queues at the end
	Enclosed   bool // it asks for any device, from inside the hold of another one
	OneJob     bool // as in Config

	// HeldDevices are the devices that its process holds, if it asks for any device.
	HeldDevices []scope.Scope
}

// LeaseRequest is a scope request with the id that its lease will have.
type LeaseRequest struct {
	ScopeRequest
	Lease string
}

// CancelCommand ends the waiting of a request.
type CancelCommand struct {
	Request string
	Scopes  []scope.Scope
}

// LeaseRef names one lease.
type LeaseRef struct {
	Scope scope.Scope
	Lease string
	Epoch uint64
}

// RefOf names the lease of a hold.
func RefOf(t ownership.Term) LeaseRef { return LeaseRef{t.Scope, t.Lease, uint64(t.Epoch)} }

func leaseToRef(l *lease.Lease) LeaseRef { return LeaseRef{l.Scope, l.ID, uint64(l.Epoch)} }

func (c Cover) leaseRef() LeaseRef { return LeaseRef{c.Scope, c.Lease, uint64(c.Epoch)} }

func (r LeaseResult) leaseRef() LeaseRef { return LeaseRef{r.Scope, r.Lease, uint64(r.Epoch)} }

// ReleaseCommand is a release with its quiescence receipt.
type ReleaseCommand struct {
	LeaseRef
	Why lease.EndReason
	lease.Quiescence
	Ending
	KeepFor time.Duration // the scope stays with the lineage of the lease; 0: it does not

	Unfenced   bool // a command or the steps of a job had the lease, and the gate admitted no request
	SentWrites lease.WriteCount

	Delegation lease.DelegationRequest
}

// ReclaimCommand makes a lease live again after a failover.
type ReclaimCommand struct {
	LeaseRef
	Lost *SealedGrant // nil: the store still has the lease
}

// SealedGrant is a lease as it was granted, with its receipt.
type SealedGrant struct {
	Lease       lease.Lease
	Receipt     epoch.Receipt
	Reservation string // the reservation that it has consumed
}

// ConvertCommand replaces a delegation with an ordinary lease for its running use.
type ConvertCommand struct {
	LeaseRef
	Use lease.Use
}

// ReportCommand adds uses of delegations to the audit log.
type ReportCommand struct{ Uses []lease.Use }

// GiveBackCommand ends the keep of a pipeline.
type GiveBackCommand struct {
	Scope   scope.Scope
	Lineage string
}

// DrainCommand takes the device of a lease out of service.
type DrainCommand struct {
	LeaseRef
	Reason string
}

// Selectors returns the labels of each ask of a request for any device, or nil.
func (c AcquireCommand) Selectors() (all []string) {
	for _, a := range c.LeaseRequests {
		if a.Labels != "" {
			all = append(all, string(a.Labels))
		}
	}
	return all
}

// CleanedCommand is a release after the reset hook has run.
type CleanedCommand struct {
	ReleaseCommand
	Failed string // why the hook did not clean; empty: it did
}

// resetFailure returns why the reset hook failed, if c says so.
func (c *Command) resetFailure() string {
	if c.Cleaned == nil {
		return ""
	}
	return c.Cleaned.Failed
}

// AccountCommand says what an ended lease of this node left behind.
type AccountCommand struct {
	LeaseRef
	lease.Quiescence
}

// ResultCommand is the message in which a Link gets three commands about a lease. Each sets only its own fields.
type ResultCommand struct {
	LeaseRef
	// Ordinal and ResetFailed repeat the result of a release that came late or was lost.
	Ordinal     uint64
	ResetFailed string
	// Survivors names processes that still run under the lease.
	Survivors string
	// PlannedEndIn is the time until the node plans to release the lease, or 0 if it no longer plans to.
	PlannedEndIn *time.Duration
	// Interrupted belongs to Ordinal and ResetFailed. It says that the job did not end by itself.
	Interrupted bool
	IsJob       bool // as in lease.Quiescence
}

// lateResultCommand repeats the ordinal, the failed reset and the interruption of a release that came late or was lost.
type lateResultCommand struct {
	LeaseRef
	ordinal     uint64
	resetFailed string
	interrupted bool
	isJob       bool
	generation  epoch.Generation // the generation that the node knew when it sent this
}

func (c lateResultCommand) toCommand() Command {
	result := ResultCommand{
		LeaseRef:    c.LeaseRef,
		Ordinal:     c.ordinal,
		ResetFailed: c.resetFailed,
		Interrupted: c.interrupted,
		IsJob:       c.isJob,
	}
	return Command{lateResult: &c, Result: &result}
}

// survivorsCommand names the processes that still run under a lease.
type survivorsCommand struct {
	LeaseRef
	names string
}

func (c survivorsCommand) toCommand() Command {
	return Command{survivors: &c, Result: &ResultCommand{LeaseRef: c.LeaseRef, Survivors: c.names}}
}

// plannedEndCommand says when the node plans to release a lease.
type plannedEndCommand struct {
	LeaseRef
	endIn time.Duration // 0: it no longer plans to
}

func (c plannedEndCommand) toCommand() Command {
	return Command{plannedEnd: &c, Result: &ResultCommand{LeaseRef: c.LeaseRef, PlannedEndIn: new(c.endIn)}}
}

// ResolveCommand is what a controller found under its lease to reconcile.
type ResolveCommand struct {
	LeaseRef
	Finding
}

// Finding is what a reconciler saw.
type Finding struct {
	Resolutions []lease.Resolution
	Reopen      bool
	Seen        string // of the whole, with Reopen
	User        string // the caller, for the audit log; may be empty
}
