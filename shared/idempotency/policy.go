package idempotency

import "time"

// Duplicate says what a retry of a request gets.
type Duplicate string

// The ways to treat duplicates.
const (
	Attach Duplicate = "attach" // the first caller's result, or who is executing it
	Reject Duplicate = "reject" // a refusal, whatever became of the first
)

// Policy is how an operation treats its keys.
type Policy struct {
	// Retention is how long a terminal outcome is returned for its key, at least.
	Retention time.Duration
	// RetryFailed: after FailedTerminal the same request may execute once more.
	RetryFailed bool
	OnDuplicate Duplicate
	// ForbidRetry: a caller cannot ask for such an execution either (BeginRequest.RetryFailed).
	ForbidRetry bool
}

// forRetryOfFailure returns the policy for a caller that asks to execute a failed request again.
func (p Policy) forRetryOfFailure() Policy {
	p.RetryFailed = p.RetryFailed || !p.ForbidRetry && p.OnDuplicate != Reject
	return p
}

// Bounds of Policy.Retention. A retry that comes later than the retention
// executes anew.
const (
	MinRetention     = time.Minute
	MaxRetention     = 400 * 24 * time.Hour
	DefaultRetention = MaxRetention // somebody can start an old pipeline again
)

// DefaultPolicy is that of an operation that nobody has configured.
func DefaultPolicy() Policy { return Policy{Retention: DefaultRetention, OnDuplicate: Attach} }
