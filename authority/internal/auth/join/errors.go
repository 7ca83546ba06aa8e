package join

import (
	"errors"
	"fmt"
)

// ErrKeysUnavailable says that a token could not be checked. A retry may succeed.
var ErrKeysUnavailable = errors.New("the authority cannot get the keys of the issuer")

// RefusedError says why a sidecar may not join, and what to do next. It never contains the token.
type RefusedError struct {
	Text string
	// Signed says that a trusted issuer has signed the token. Anybody can cause the other refusals.
	Signed bool
}

// Error implements error.
func (e *RefusedError) Error() string { return e.Text }

// Refusef returns a *RefusedError.
func Refusef(format string, args ...any) error {
	return &RefusedError{Text: fmt.Sprintf(format, args...)}
}
