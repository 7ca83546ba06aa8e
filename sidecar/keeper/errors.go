package keeper

import (
	"errors"

	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// RefusedError says that a request ended without ownership; the term has the
// reason, the detail and, when the scope is held, the holder.
type RefusedError struct{ Term ownership.Term }

// Error implements error.
func (e *RefusedError) Error() string {
	return "keeper: " + e.Term.Scope.String() + ": " + string(e.Term.Reason) + ": " + e.Term.Detail
}

// Errors that callers distinguish.
var (
	ErrUnreachable = errors.New("authority unreachable")
	ErrStopped     = errors.New("the sidecar is stopping")
)

// ErrNotConfirmed says that the authority does not count the lease of an effect
// any more: it must not be sent.
var ErrNotConfirmed = errors.New("the authority did not confirm the effect")

// ErrSuccessNotStored says that a hold is released, and a crash can lose the success of its ordinal.
var ErrSuccessNotStored = errors.New("the hold is released, but the success of its ordinal could not be stored")
