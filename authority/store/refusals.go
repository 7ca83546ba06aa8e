package store

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/refusal"
	"github.com/forgeyard/concurrency/shared/scope"
)

// RefusalsOfNode is how many refusals a store keeps for one scope and one node. A job that polls
// a busy scope replaces only the records of its own node.
const RefusalsOfNode = 256

// Refusals is the part of the contract that keeps requests which ended without a grant. No
// decision depends on them.
type Refusals interface {
	// PutRefusals stores the records whose ids are new, and counts those of them that were turned
	// away. It deletes the oldest records beyond RefusalsOfNode, and keeps their count.
	PutRefusals(ctx context.Context, records []refusal.Record) error
	// Refusal returns the record with an id, or nil.
	Refusal(ctx context.Context, id string) (*refusal.Record, error)
	// LatestRefusals lists the records whose Scope is selected, newest first.
	LatestRefusals(ctx context.Context, of Selection, limit int) ([]refusal.Record, error)
	// CountTurnedAway counts for each scope the requests that were turned away at or after its time.
	// Counts are kept for each minute and reason, and one that reaches past that time counts whole.
	// The result has no entry for a count of 0.
	CountTurnedAway(ctx context.Context, since map[scope.Scope]time.Time) (map[scope.Scope]int, error)
	// PruneRefusals deletes records and counts that are older than a time or not among the keep
	// newest, at most limit of each. It reports whether it has reached that limit.
	PruneRefusals(ctx context.Context, before time.Time, keep, limit int) (bool, error)

	// Lease returns the lease with an id, also if it has ended, or nil.
	Lease(ctx context.Context, id string) (*lease.Lease, error)
}
