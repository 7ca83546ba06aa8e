package idempotency

import (
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
)

// State is what is known of an execution. States persist and travel as their text.
type State string

// The states of DESIGN 3, Idempotency record.
const (
	InProgress     State = "in-progress"     // owned by a session
	Succeeded      State = "succeeded"       // Ref is its result
	FailedTerminal State = "failed-terminal" // Ref says how; a retry would not help, unless the policy says so
	Unknown        State = "unknown"         // its owner is lost; an operator must check the service
)

// Terminal reports whether the state is an outcome that retries get.
func (s State) Terminal() bool { return s == Succeeded || s == FailedTerminal }

// Outcome is how an execution ended: Succeeded, FailedTerminal, or, from its own node
// only, Unknown.
type Outcome struct {
	State State  `json:"state"`
	Ref   string `json:"ref"` // where its result is, in the caller's words
	// ExitCode is that of the command that failed; 0: there is none, or the
	// program that reported the outcome does not send it.
	ExitCode int `json:"exit_code,omitempty"`
}

// Same reports whether both say the same. It leaves out the exit code, which programs
// of the version before do not pass on.
func (o Outcome) Same(other Outcome) bool { return o.State == other.State && o.Ref == other.Ref }

// MaxRef bounds Outcome.Ref, in characters; MaxExitCode is the highest one that a
// process can end with.
const (
	MaxRef      = 1024
	MaxExitCode = 255
)

// Record is what is kept under a Name. The zero Record stands for none.
type Record struct {
	Name   Name   `json:"name"`
	Digest Digest `json:"digest"`
	State  State  `json:"state"`
	Ref    string `json:"ref,omitempty"`
	// ExitCode is that of Outcome.
	ExitCode int `json:"exit_code,omitempty"`

	Attempt string `json:"attempt"` // ULID of the execution, chosen by who began it
	Session string `json:"session"` // that owns it
	Node    string `json:"node"`

	BegunAt   time.Time `json:"begun_at"`
	EndedAt   time.Time `json:"ended_at"`   // since when the state is not InProgress
	KeepUntil time.Time `json:"keep_until"` // zero unless the state is terminal: nothing else is ever forgotten

	Late       *Late       `json:"late,omitempty"`
	Resolution *Resolution `json:"resolution,omitempty"`
}

// Late is what the owner's node reported when the outcome counted as unknown already.
// It decides nothing.
type Late struct {
	Outcome
	At time.Time `json:"at"`
}

// Resolution is what an operator saw of an unknown outcome, or the report of a node that
// it never executed.
type Resolution struct {
	By    string    `json:"by"`
	Seen  string    `json:"seen"`
	At    time.Time `json:"at"`
	Rerun bool      `json:"rerun,omitempty"` // nothing had happened: a retry may execute
}

// Case is one record with the sessions that a decision on it reads: its
// owner's and the caller's, all loaded under their locks.
type Case struct {
	Record   Record
	Sessions map[string]lease.Session
	// Finishing says that a handover waits for the operation of the caller (S7).
	Finishing bool
}

// Change is what a rule wants written; a nil Record stays as it is.
type Change struct {
	Record *Record
	Audit  []lease.Audit
}
