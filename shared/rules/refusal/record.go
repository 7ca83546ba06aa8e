package refusal

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Limits of a record, in bytes.
const (
	MaxBytes  = 32 << 10 // when it is encoded
	maxDetail = 1000
)

// Busy is the reason of a request that found its scope held, and did not wait.
const Busy lease.Reason = "busy"

// Job is a request or a lease, as users know it.
type Job struct {
	Request  string       `json:"request,omitempty"` // of a request
	Lease    string       `json:"lease,omitempty"`   // of a holder
	Holder   lease.Holder `json:"holder"`
	Origin   lease.Origin `json:"origin,omitzero"`
	Node     string       `json:"node,omitempty"`
	Priority int          `json:"priority,omitempty"`
	Since    time.Time    `json:"since"` // when it asked, or was granted the scope
	Shared   bool         `json:"shared,omitempty"`
}

// Requester describes the job behind a request.
func Requester(w waitqueue.Waiter) Job {
	return Job{Request: w.ID, Holder: w.Holder, Origin: w.Origin, Node: w.Node, Priority: w.Priority, Since: w.EnqueuedAt, Shared: w.Options.Shared}
}

// HolderOf describes the job behind a lease.
func HolderOf(l lease.Lease) Job {
	return Job{Lease: l.ID, Holder: l.Holder, Origin: l.Origin, Node: l.Node, Since: l.AcquiredAt, Shared: l.IsShared()}
}

// Record is a request that ended without a grant. Its id is that of the request.
type Record struct {
	Job     Job           `json:"job"`
	Scopes  []scope.Scope `json:"scopes"` // all that it asked for
	Scope   scope.Scope   `json:"scope"`  // the one of them that kept it from running
	At      time.Time     `json:"at"`
	Reason  lease.Reason  `json:"reason"`
	Detail  string        `json:"detail,omitempty"`
	Queued  int           `json:"queued,omitempty"` // other requests that waited for Scope
	Picture Picture       `json:"picture"`
}

func (r Record) ID() string { return r.Job.Request }

// TurnedAway reports whether the job still wanted its scopes. It is false for a request that its
// job has cancelled, and for one whose node was lost.
func (r Record) TurnedAway() bool { return !lease.Reasons()[r.Reason].IsWithdrawn }

// Encode returns the text that stores keep. It shortens the detail and the picture until the
// text has at most MaxBytes bytes.
func (r Record) Encode() string {
	if len(r.Detail) > maxDetail {
		r.Detail = strings.ToValidUTF8(r.Detail[:maxDetail], "") + "..."
	}
	for most := MaxBlockers; ; most /= 2 {
		r.Picture = r.Picture.truncate(most)
		text, err := json.Marshal(r)
		if err != nil {
			panic("refusal: encode: " + err.Error()) // texts, numbers and times always encode
		}
		if len(text) <= MaxBytes || most == 0 {
			return string(text)
		}
	}
}

// Decode reads what Encode has returned.
func Decode(text string) (Record, error) {
	var r Record
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		return r, fmt.Errorf("stored refusal: %w", err)
	}
	return r, nil
}

// IsBusy reports whether the cause of a refusal says only that others use the scope, or go first.
func IsBusy(cause lease.Reason) bool { return lease.Reasons()[cause].IsBusy }
