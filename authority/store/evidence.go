package store

import (
	"context"
	"errors"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// ErrUnsupported says that this store has no such operation.
var ErrUnsupported = errors.New("store: not supported by this store")

// Evidence keeps what sidecars report of their effects.
type Evidence interface {
	// Report stores what a node reports of effects under its own leases, and ignores those under
	// the lease of another node. A state that is less certain than the stored one changes nothing
	// (lease.Evidence.Newer), so reports may be retried and arrive late.
	Report(ctx context.Context, node string, effects []effect.Effect) error

	// Confirm stores an effect that is about to be sent, if its lease is live and its session
	// alive. It is atomic with respect to every transaction that ends the lease. If it returns
	// false, the effect must not be sent.
	Confirm(ctx context.Context, c Confirmation) (bool, error)

	// Effects lists effects of a scope, the open and unknown ones first, then
	// newest first. A report of an open effect whose lease has ended and is
	// settled is out of date, and left out: a receipt has superseded it.
	Effects(ctx context.Context, s scope.Scope, limit int) ([]lease.Evidence, error)

	// Unsettled lists leases that ended uncleanly and are not settled: of one
	// scope, or of every one when s is zero.
	Unsettled(ctx context.Context, s scope.Scope, limit int) ([]lease.Lease, error)

	// MarkEndedLease replaces the marks of an ended lease and adds the audit lines, with the store's time, in one
	// transaction. It is for marks that no rule reads. A transaction that has loaded the lease commits first.
	// It fails with ErrConflict unless the lease has ended and still has the marks of before.
	MarkEndedLease(ctx context.Context, before lease.Lease, marks lease.Marks, lines []lease.Audit) error
}

// Confirmation asks whether one effect may be sent.
type Confirmation struct {
	Ref    lease.Ref
	Node   string
	Effect effect.Effect
}

// Reported converts a node's report to evidence. A store takes scope and epoch from the row of the
// lease.
func Reported(node string, effects []effect.Effect) []lease.Evidence {
	out := make([]lease.Evidence, len(effects))
	for i, e := range effects {
		out[i] = lease.Evidence{Effect: e, Node: node}
	}
	return out
}
