package guard

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Key is what tokens are compared within. Exclusive scopes have slot 0; those
// of a capacity scope order within a slot only (FC-105).
type Key struct {
	Scope scope.Scope
	Slot  uint32
}

// String reads "acme/environment:prod" or "acme/runner-fleet:big#3".
func (k Key) String() string {
	if k.Slot == 0 {
		return k.Scope.String()
	}
	return fmt.Sprintf("%s#%d", k.Scope, k.Slot)
}

// compare orders keys by scope, then slot.
func (k Key) compare(o Key) int {
	return cmp.Or(strings.Compare(k.Scope.String(), o.Scope.String()), cmp.Compare(k.Slot, o.Slot))
}

// Mark is the token of one lease; the zero Mark is "nothing seen".
type Mark struct {
	Epoch epoch.Epoch `json:"epoch"`
	Lease string      `json:"lease"`
}

// StaleError says that a higher token was seen. It is an ErrStale.
type StaleError struct {
	Key     Key
	Seen    epoch.Epoch
	Offered epoch.Epoch
}

// Unwrap makes errors.Is find ErrStale.
func (e *StaleError) Unwrap() error { return ErrStale }

func (e *StaleError) Error() string {
	return fmt.Sprintf("guard: token %s of %s is below %s, which was accepted before", e.Offered, e.Key, e.Seen)
}

// ConflictError is returned when two leases came with one token. Treat it as an alarm: the
// authority has issued an epoch twice, or a client forges tokens. It is an ErrConflict.
type ConflictError struct {
	Key           Key
	Epoch         epoch.Epoch
	Seen, Offered string // leases
}

// Unwrap makes errors.Is find ErrConflict.
func (e *ConflictError) Unwrap() error { return ErrConflict }

func (e *ConflictError) Error() string {
	return fmt.Sprintf("guard: token %s of %s came with lease %s and before with lease %s", e.Epoch, e.Key, e.Offered, e.Seen)
}

// Judge compares an offered mark with the one that was seen. It reports
// whether the offered one is higher and must be stored before the write; it
// fails with *StaleError or *ConflictError.
func Judge(k Key, seen, offered Mark) (higher bool, err error) {
	switch {
	case offered.Epoch < seen.Epoch:
		return false, &StaleError{Key: k, Seen: seen.Epoch, Offered: offered.Epoch}
	case offered.Epoch > seen.Epoch:
		return true, nil
	case offered.Lease != seen.Lease:
		return false, &ConflictError{Key: k, Epoch: seen.Epoch, Seen: seen.Lease, Offered: offered.Lease}
	}
	return false, nil
}
