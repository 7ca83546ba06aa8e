package idempotency

import (
	"github.com/forgeyard/concurrency/shared/lease"
)

// Code is the result of a request.
type Code string

const (
	Begun       Code = "begun"       // the caller must execute it, and then Complete it
	Running     Code = "running"     // another caller executes it; Record names the node and the time
	Replayed    Code = "replayed"    // Record has the outcome of the first caller
	IsDuplicate Code = "duplicate"   // the policy refuses duplicates
	Conflict    Code = "conflict"    // the key belongs to another request, of which nothing is revealed
	IsUnknown   Code = "unknown"     // the outcome of the first caller is unknown; check the service before a retry
	Completed   Code = "completed"   // the outcome is stored
	Kept        Code = "kept"        // the caller's node has the outcome, and reports it to the authority later
	Observed    Code = "observed"    // it came too late to be the outcome, and is stored beside it
	Resolved    Code = "resolved"    // an operator has decided the outcome
	NotFound    Code = "not-found"   // nobody has begun it, or its retention has passed
	NotOwner    Code = "not-owner"   // another attempt has the key
	NotUnknown  Code = "not-unknown" // there is nothing to resolve
	Rejected    Code = "rejected"    // Reason and Detail say why
)

// Answer is the response to one request.
type Answer struct {
	Code   Code         `json:"code"`
	Reason lease.Reason `json:"reason,omitempty"` // with Rejected, and in the response to Resolve
	Detail string       `json:"detail,omitempty"` // for users
	Site   string       `json:"site,omitempty"`   // with lease.OtherSite: the one to ask
	Record *Record      `json:"record,omitempty"` // as it is after this; never one of another request
}

// RefusesSession reports whether the session was refused, and not the request. Retry then: the node
// gets another session, or its next heartbeat revives this one.
func (a Answer) RefusesSession() bool {
	return a.Code == Rejected && lease.Reasons()[a.Reason].IsOfSession
}
