package node

import (
	"errors"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Request asks for a hold, or for several that are granted together.
type Request struct {
	Ask
	More      []Ask // granted together with the first, or nothing is
	Holder    lease.Holder
	Purpose   lease.Purpose // empty: lease.Work
	Wait      time.Duration // 0: answer at once when busy
	CommandID string        // ULID; a retry attaches to the same hold
	UID       uint32        // of the caller
	Binding   Binding
	Parent    ownership.Key // a hold in which it is nested; zero: none
	Job       ownership.Job // of the caller; empty: unknown
	Callers   []Binding     // PID and StartTime of the calling process, then of its ancestors; empty: unknown
	Claims    bool          // the caller responds to a grant with Claim; otherwise the grant is released
	// Grace asks for a suspension in which only the gate stops the caller (DESIGN 4.9). It does not count
	// while the Binding has Work.
	Grace bool
	Manner
}

// Ask is a scope request: one scope of a Request.
type Ask struct {
	Scope    scope.Scope
	Units    int          // how many units of a scope with a capacity; 0 means 1
	Expected *epoch.Epoch // the epoch that the caller has read; nil: any

	Reservation string // the reservation that the lease consumes; empty: none

	// Labels ask for any device that has them. Scope is then the device.Queue of the tenant, and all
	// asks of the request must be of this kind.
	Labels device.Labels
}

// Manner holds the options of a request: how it waits, and what it belongs to.
type Manner struct {
	Patient   bool            // it waits for a closed scope too, until somebody opens it
	Mode      lease.Mode      // empty: the policy's
	Priority  int             // higher goes first
	Ordinal   uint64          // refused when a higher one has succeeded; 0: none
	Lineage   string          // the operation that it belongs to, over several holders
	Operation lease.Operation // some are never superseded
	Heir      bool            // its own operation holds the scope and will hand it on
	Confined  bool            // its job has no network but the sidecar

	KeepFor time.Duration // a release that has succeeded keeps the scopes for the lineage; 0: it does not
	IfKept  bool          // refused unless each scope is kept for the lineage

	// CheckFor goes with lease.Reconcile: the scope is granted only if its block is the only obstacle
	// to the request CheckFor. Nil: it is granted whenever it is blocked.
	CheckFor *Request

	Waited        time.Duration // for a retry: the time since the caller first asked
	FormerRequest string        // for a retry: the id of the request that was queued before; empty: none

	Override string       // why the request may bypass a freeze; empty: it may not
	Origin   lease.Origin // shown to operators; a retry may have another one
	Trace    string       // a W3C traceparent, which the node only passes on
}

// Binding is what a hold is bound to: a process, a stream or a time. With a stream, the process is
// the caller that does Work.
type Binding struct {
	PID       int           `json:"pid,omitempty"`
	StartTime uint64        `json:"start_time,omitempty"` // of the process, in clock ticks since boot
	Stream    bool          `json:"stream,omitempty"`
	Detach    time.Duration `json:"detach,omitempty"`
	// Until is when Detach expires. The node sets it, so that a restart does not prolong the hold.
	Until boottime.Instant `json:"until,omitempty"`
	Work  string           `json:"work,omitempty"` // work that bypasses the proxy; its outcome is unknown if the caller dies
	// Supervised says that the descendants of the process do the work, and may be killed. Spared names
	// the children that it had before.
	Supervised bool   `json:"supervised,omitempty"`
	Spared     string `json:"spared,omitempty"`
	// Pausable says that the process pauses these descendants while the hold is not confirmed. Ancestors
	// names the processes above it, in the form of Spared: "pid@start", between spaces.
	Pausable  bool   `json:"pausable,omitempty"`
	Ancestors string `json:"ancestors,omitempty"`
	// WatchedPID and WatchedStart name a process whose end also ends a detached hold. It is no caller:
	// what it starts is not nested in the hold.
	WatchedPID   int    `json:"watched_pid,omitempty"`
	WatchedStart uint64 `json:"watched_start,omitempty"`
	// Elected says that the process is a Kubernetes controller that has led under this hold.
	Elected bool `json:"elected,omitempty"`
}

// Ending holds the options of Release.
type Ending struct {
	Succeeded bool // requests with a lower ordinal are outdated from now on
	// HandOnTo is the request that gets the scope next, before all others. When it
	// does not wait any more the scope is released all the same, and the final term
	// says NoSuccessor.
	HandOnTo string
	Trace    string // a W3C traceparent; empty: the hold's own
	// NoWait says that the caller does not wait for the authority's response. The release may then wait
	// a moment for another message, so that one transaction decides both.
	NoWait bool
	// Result is how the work has ended. It is only shown to users.
	Result lease.JobResult
}

// Held is one hold with what belongs to its caller.
type Held struct {
	Term     ownership.Term
	UID      uint32
	Binding  Binding
	Lineage  string
	Job      ownership.Job
	Link     string // the link in the request's Origin
	InFlight int64
	// Survivors names the processes that hold up the end of the hold; empty: none was found.
	Survivors string
}

// Notice is what the caller of a hold is told. For the first hold of a request for several scopes, More has
// the terms of the other holds.
type Notice struct {
	ownership.Term
	More  []ownership.Term
	Final bool // no further notice follows
	Offer bool // a grant waits for the caller's Claim
	Keeps bool // the release asks for a keep, so its caller needs the response of the authority
	Grace bool // its request has asked for the grace
	Sent  bool // nothing acts under any of the holds, and their releases are on their way
	// CarriesSuccess says that the release carries the success of an ordinal. The authority can lose that, so
	// it is acknowledged only if the Write of the Release has succeeded.
	CarriesSuccess bool
}

// Lost reports whether any of the holds was lost.
func (n Notice) Lost() bool {
	lost := func(t ownership.Term) bool { return t.State == ownership.Lost }
	return lost(n.Term) || slices.ContainsFunc(n.More, lost)
}

// Given reports whether the caller has given up or lost all of the holds. A reset hook that runs
// before the release continues without the caller.
func (n Notice) Given() bool {
	given := func(t ownership.Term) bool {
		return t.State == ownership.Lost || t.State == ownership.Unowned || t.Cleaning
	}
	notGiven := func(t ownership.Term) bool { return !given(t) }
	return given(n.Term) && !slices.ContainsFunc(n.More, notGiven)
}

// CommandIDError says that a command id names another request already.
type CommandIDError struct {
	CommandID string
	Scope     string // the first one of that request
}

// Error implements error.
func (e *CommandIDError) Error() string {
	return "command_id " + e.CommandID + ": names another request already, for " + e.Scope + "; use a new ULID"
}

// ErrNoHold is returned for an event whose hold does not exist, or is in the wrong state for it.
var ErrNoHold = errors.New("no such hold")

// ErrSuspended is returned for the Release of a hold that has asked for the grace and is suspended. Only the
// authority knows whether the caller has had the scope all the time, so retry when the hold is no longer
// uncertain. After a restart the node retries by itself.
var ErrSuspended = errors.New("the hold is suspended")
