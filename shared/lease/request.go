package lease

import (
	"github.com/forgeyard/concurrency/shared/epoch"
)

// Requester says who asks for a scope, and for what. A request carries it and its RequestTerms unchanged from
// the API to the rules. They are two types because the stored form of a waiter has other fields between them.
type Requester struct {
	// Holder and Origin are copied to each lease. Origin is only shown to users, and may be zero.
	Holder Holder `json:"holder"`
	Origin Origin `json:"origin,omitzero"`
	// Purpose must be set. Work needs an open scope, and Reconcile a blocked one. Clean needs a scope that
	// waits for its reset, or an idle one for a health check. All but Work take the whole scope.
	Purpose Purpose `json:"purpose"`
	// Lineage names the operation that the request belongs to, over several holders. The request continues a
	// keep that was made for it. It may be empty.
	Lineage string `json:"lineage,omitempty"`
}

// RequestTerms are what a job and its sidecar state about a request. The zero value asks for nothing special.
type RequestTerms struct {
	// Live asks for a grant that needs no claim. It gets one only for Work without a reservation, and only
	// if the scope opens again without an operator when the response is lost.
	Live bool `json:"live,omitempty"`
	// Covered says that the node has recorded the leases on its disk in advance. So it can later report
	// which writes were sent under them, even if it never gets the response. It matters only with Live.
	// It is cleared when the request joins a queue, and so is never stored: the node may be dead when its
	// turn comes, and a live grant would then block the scope.
	Covered bool `json:"-"`
	// Options are as the job has sent them. They are zero if it has sent none.
	Options RequestOptions `json:"options,omitzero"`
	// Confined says that the job has no network but its sidecar, which a policy can require. OneJob says that
	// the sidecar ends with the job. The rules for leases read them only with CoversInterruptions.
	Confined bool `json:"confined,omitempty"`
	OneJob   bool `json:"one_job,omitempty"`
}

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
	Requester
	RequestTerms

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

	// Ordinal orders the runs of the scope: the request is refused if a higher one has started, unless it
	// repeats the highest success. A request with 0 is never outdated.
	Ordinal uint64
	// Supersedable is copied to the lease: a newer request may ask its holder to stop. The caller has
	// derived it from the policies and the operation.
	Supersedable bool
	// Rollback lets Ordinal be lower than one that has started. Such a grant is audited.
	Rollback bool

	// Reservation is the id of the reservation that the grant consumes. It may be empty.
	Reservation string
	// Override is the reason to bypass freezes, for the audit log. It bypasses no drain. Without it, freezes apply.
	Override string

	// IfKept refuses the request unless the scope is kept for Lineage. While a job of that lineage still
	// holds the scope the request is busy instead, because the release may make a keep.
	IfKept bool
	// Finishing says that the request continues work that has begun: a handover to another site waits for
	// its operation, or a scope was kept for it. A handover therefore must not delay it (S7). The authority
	// sets it, never the caller.
	Finishing bool
	// GivenBackBy names who has given the scope back while the request waited. The scope is
	// then not kept for the pipeline when this lease is released. It is empty if nobody has.
	GivenBackBy string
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
