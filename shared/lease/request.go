package lease

import (
	"github.com/forgeyard/concurrency/shared/epoch"
)

// AcquireRequest asks for one scope. It is never stored: the authority makes it from a waiter each time that
// it tries to grant the scope. The zero value of each field from Units on asks for nothing special.
type AcquireRequest struct {
	// Session gets the lease. The policy of the scope must allow its ttl.
	Session string
	// Nonce proves that the caller is the process that has Session. Only Acquire reads it: a waiter was
	// authenticated when it arrived.
	Nonce string
	// LeaseID is a fresh ULID, which becomes the id of the lease. The sidecar chooses it.
	LeaseID string
	// Holder and Origin are copied to the lease. Origin is only shown to users, and may be zero.
	Holder Holder
	Origin Origin `json:",omitzero"`
	// Purpose must be set. Work needs an open scope, and Reconcile a blocked one. Clean needs a scope that
	// waits for its reset, or an idle one for a health check. All but Work take the whole scope.
	Purpose Purpose

	// Units is how many units of a scope with a capacity the lease takes. 0 means 1. More than the scope
	// has are refused, because no wait can help.
	Units int
	// Beside says that a lease for Work takes no unit, whatever Units says. Its job then runs in parallel
	// with the holders of the scope.
	Beside bool
	// Expected is the epoch that the caller has read. The request is refused if the scope was acquired
	// since. A release does not raise the epoch, so the caller must read it while nobody else holds the scope.
	// With nil, any epoch will do. An optimistic scope does not accept that for Work.
	Expected *epoch.Epoch

	// Lineage names the operation that the request belongs to, over several holders. The request continues a
	// keep that was made for it. It may be empty.
	Lineage string
	// Ordinal orders the runs of the scope: the request is refused if a higher one has started, unless it
	// repeats the highest success. A request with 0 is never outdated.
	Ordinal uint64
	// Supersedable is copied to the lease: a newer request may ask its holder to stop. The caller has
	// derived it from the policies and the operation.
	Supersedable bool
	// Rollback lets Ordinal be lower than one that has started. Such a grant is audited.
	Rollback bool `json:",omitempty"`

	// Reservation is the id of the reservation that the grant consumes. It may be empty.
	Reservation string
	// Override is the reason to bypass freezes, for the audit log. It bypasses no drain. Without it, freezes apply.
	Override string

	// Live asks for a grant that needs no claim. It gets one only for Work without a Reservation, and only
	// if the scope opens again without an operator when the response is lost.
	Live bool `json:",omitempty"`
	// Covered says that the node has recorded the lease on its disk in advance. So it can later report
	// which writes were sent under the lease, even if it never gets the response. It matters only with Live,
	// and is false for a request that has waited in a queue.
	Covered bool `json:",omitempty"`
	// IfKept refuses the request unless the scope is kept for Lineage. While a job of that lineage still
	// holds the scope the request is busy instead, because the release may make a keep.
	IfKept bool `json:",omitempty"`
	// Finishing says that the request continues work that has begun: a handover to another site waits for
	// its operation, or a scope was kept for it. A handover therefore must not delay it (S7). The authority
	// sets it, never the caller.
	Finishing bool `json:",omitempty"`
	// GivenBackBy names who has given the scope back while the request waited. The scope is
	// then not kept for the pipeline when this lease is released. It is empty if nobody has.
	GivenBackBy string `json:",omitempty"`

	// Options are as the job has sent them. They are zero if it has sent none.
	Options RequestOptions `json:",omitzero"`

	// Confined says that the job has no network but its sidecar, and OneJob that the sidecar ends with the job.
	// They matter only with CoversInterruptions.
	Confined bool `json:",omitempty"`
	OneJob   bool `json:",omitempty"`
}

// RequestOptions holds the options of a request that have no field of their own in the messages. Each layer between
// the job and the rules carries it as a whole, so a new option needs no code there.
//
// It must stay comparable. Its JSON is stored and hashed, so a field needs the tag omitempty, keeps its name, and is
// added at the end. The zero value of a field must ask for what happened before the field existed.
type RequestOptions struct {
	// Unknown has the ignorable options of a newer sender: their bytes on the wire, in hexadecimal. No rule
	// reads it. It is carried because the next receiver may know them.
	Unknown string `json:"unknown,omitempty"`
	// EndsWithJob says that the lease ends when its job does, so a lost runner gets the timed block. A receiver
	// that ignores it asks for a check instead.
	EndsWithJob bool `json:"ends_with_job,omitempty"`
	// Shared asks for an exclusive scope beside other shared holders. See [Lease.IsShared].
	Shared bool `json:"shared,omitempty"`
	// Fenced says that the sidecar fences each TCP connection of the job, so a lost runner gets the timed block. A
	// receiver that ignores it asks for a check instead. The job may use unix sockets, so it is not confined.
	Fenced bool `json:"fenced,omitempty"`
	// Leader says that the caller has declared itself a controller, so a reset hook alone does not delay its
	// successor. A receiver that ignores it may run the hook first.
	Leader bool `json:"leader,omitempty"`
}

// Decisive returns o without the options that a receiver may ignore. Only the rest counts for whether two
// requests ask for the same.
func (o RequestOptions) Decisive() RequestOptions {
	o.Unknown = ""
	o.EndsWithJob = false
	o.Fenced = false
	o.Leader = false
	return o
}
