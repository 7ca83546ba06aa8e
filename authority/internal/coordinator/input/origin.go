package input

import (
	"errors"

	"github.com/forgeyard/concurrency/shared/lease"
)

// CheckOrigin rejects an invalid link or name. It does not repeat the value, which may contain a password.
func CheckOrigin(o lease.Origin) error {
	if invalid, ok := errors.AsType[*lease.OriginError](o.Validate()); ok {
		return &Error{Field: invalid.Field, Value: "(not shown)", Problem: invalid.Problem}
	}
	return nil
}
