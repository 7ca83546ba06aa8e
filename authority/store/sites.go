package store

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Sites keeps the sites and domains as one value with a version (DESIGN 5.10). A version is never
// reused, and each transaction reads it with the generation, so a replica may keep the value.
type Sites interface {
	// ReadSites reads one snapshot. It fails with ErrBehind on an older copy of the database.
	ReadSites(ctx context.Context) (SiteRecords, error)
	// SaveSites waits for every transaction that has locked a scope, as a raise does. It fails with
	// ErrConflict unless version and generation are still those that were read.
	SaveSites(ctx context.Context, c SiteChange) error
	// Attend writes the mark of a replica into its row, and then reads the other rows (S4). The stored
	// Renewals never fall. It fails with ErrBehind if the row is missing.
	Attend(ctx context.Context, replica string, m domain.Mark) (Attendance, error)
	// HeardFrom stores the time at which a message of another site has arrived.
	HeardFrom(ctx context.Context, site string) error
}

// SiteRecords is what ReadSites found.
type SiteRecords struct {
	ReplicaStatus // Now, Generation, Identity, Domains, Longest, Pausing, and DataLossAt without any doubt
	State         domain.State
	Heard         map[string]time.Time // by site
}

// SiteChange replaces the value that was read.
type SiteChange struct {
	Read    ReplicaStatus
	Version string
	State   domain.State
	Audit   []lease.Audit
}

// Attendance is the result of Attend.
type Attendance struct {
	Generation epoch.Generation
	Domains    string         // the version
	Others     []domain.Other // that have attended, by id
	// Absent lists the ages of the rows of replicas that have never attended. Their programs are older,
	// or have no name for their site.
	Absent []time.Duration
}

// ErrSitesChanged is the ErrConflict of SaveSites.
var ErrSitesChanged = fmt.Errorf("%w: sites or generation have changed since they were read", ErrConflict)

// EncodeSites returns the stored form of a state.
func EncodeSites(s domain.State) (string, error) {
	text, err := json.Marshal(s)
	if err != nil {
		return "", fmt.Errorf("encode sites: %w", err)
	}
	return string(text), nil
}

// DecodeSites reads the stored form. Without a version there is no state.
func DecodeSites(version, text string) (s domain.State, err error) {
	if version == "" {
		return s, nil
	}
	if err := json.Unmarshal([]byte(text), &s); err != nil {
		return s, fmt.Errorf("%w: decode version %s of the sites: %w", ErrUnavailable, version, err)
	}
	return s, nil
}

// Add adds the row of another replica to Others or to Absent.
func (a *Attendance) Add(o domain.Other, attended bool) {
	if attended {
		a.Others = append(a.Others, o)
	} else {
		a.Absent = append(a.Absent, o.Age)
	}
}

// Replication lets another site copy ordinals and idempotency keys as they change (DESIGN 5.10).
type Replication interface {
	// ChangesAfter lists at most limit records with a position above after, in that order. A record
	// gets a new position whenever a transaction changes the ordinal of a scope, or writes an
	// idempotency record with an outcome. Its cost does not depend on the records at lower positions.
	//
	// A change must never get a position that a reader has already passed, or the reader would miss it.
	// So the stores of this module only flag a row when they write it, and assign its position here.
	ChangesAfter(ctx context.Context, after int64, limit int) (ChangePage, error)

	// ReadCopies returns the text that SaveCopies has stored last. Both results are empty before that.
	ReadCopies(ctx context.Context) (version, text string, err error)
	// SaveCopies replaces the text. It fails with ErrConflict unless read is still the stored version.
	SaveCopies(ctx context.Context, read, version, text string) error
}

// ChangePage is the result of ChangesAfter.
type ChangePage struct {
	Changes []ChangedRecord
	// Head is the highest position so far. Each call raises it, and so does a higher generation.
	Head int64
	// Next is the position after which the next call continues.
	Next int64
	// More is false if every change that was committed before the call has a position up to Next.
	More bool
}

// ChangedRecord is an ordinal or an idempotency record, with its present value.
type ChangedRecord struct {
	Position int64

	Scope   scope.Scope // zero: Key is set
	Ordinal uint64
	// LoweredAt is the Head at the time when the ordinal was last lowered, and at least 1. It is 0 if
	// that has never happened.
	LoweredAt int64
	// OrdinalState is that of the scope's record. A change of it gives a new position too.
	OrdinalState lease.OrdinalState

	Key idempotency.Record
}

// NewChangePage returns the page for the records that a query with this limit has found, without
// those that were deleted. backlog says that committed changes have no position yet.
func NewChangePage(found []ChangedRecord, limit int, head int64, backlog bool) ChangePage {
	page := ChangePage{Head: head, Next: head, More: backlog}
	if len(found) == limit {
		page.Next, page.More = found[limit-1].Position, true
	}
	page.Changes = slices.DeleteFunc(found, func(c ChangedRecord) bool { return c.Scope.IsZero() && c.Key.State == "" })
	return page
}

// ErrCopiesChanged is the ErrConflict of SaveCopies.
var ErrCopiesChanged = fmt.Errorf("%w: the copies of other sites have changed since they were read", ErrConflict)
