package node

import (
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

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
}

// AcquireCommand asks for a scope, or for several at once.
type AcquireCommand struct {
	Request string // ULID: its name in the authority's queues
	Asks    []LeaseAsk
	Holder  lease.Holder
	Purpose lease.Purpose
	Wait    time.Duration // 0: answered at once
	Live    bool          // the grant may be live without a claim
	Covered bool          // the covers of its leases are on disk, so that also holds under the policy reconcile
	Manner

	MissedTurn bool // its caller has left a grant unclaimed, so it queues at the end
	Enclosed   bool // it asks for any device, from inside the hold of another one
}

// LeaseAsk is a scope request with the id that its lease will have.
type LeaseAsk struct {
	Ask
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
	for _, a := range c.Asks {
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

// ResultCommand repeats the ordinal and the failed reset of a release that came late or was lost.
type ResultCommand struct {
	LeaseRef
	Ordinal     uint64
	ResetFailed string
	Survivors   string // names processes that still run under the lease; such a command says nothing else

	generation epoch.Generation // the generation that the node knew when it sent this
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
}
