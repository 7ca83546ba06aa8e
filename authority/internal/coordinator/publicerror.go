package coordinator

import (
	"context"
	"errors"

	"github.com/forgeyard/concurrency/authority/internal/engine/domaincache"
	"github.com/forgeyard/concurrency/authority/store"
)

// PublicErrorText returns the text of an error for a caller. The error of a store may name the user, the
// host and the database, so only its kind is shown. The whole error belongs in the log.
func PublicErrorText(err error) string {
	for _, kind := range []struct {
		err    error
		advice string
	}{
		{store.ErrOutcomeUnknown, "send the request again with the same id to learn it"},
		{store.ErrUnavailable, "the authority cannot use its database; try again"},
		{store.ErrConflict, "try again"},
		{store.ErrBehind, "try again"},
		{context.DeadlineExceeded, "the authority did not finish in time"},
		{context.Canceled, "the request was given up"},
	} {
		if errors.Is(err, kind.err) {
			return kind.err.Error() + ": " + kind.advice
		}
	}
	if heldUp, ok := errors.AsType[*domaincache.HeldUpError](err); ok {
		return heldUp.Public()
	}
	return err.Error()
}
