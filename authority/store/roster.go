package store

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
)

// Recovery lets the replicas admit each other, and write again what a failover has lost (DESIGN 5.7,
// 5.8). The stores postgres and memory implement it. On a store without it, every new timeline is a
// data loss.
type Recovery interface {
	// TransactCounted is Transact, and returns the number of the commit among those of this replica.
	TransactCounted(ctx context.Context, b Batch, decide func(Loaded) (Changes, error)) (commit int64, err error)
	// ReadRoster reads one snapshot. It also works on an older copy of the database.
	ReadRoster(ctx context.Context) (Roster, error)
	// ChangeRoster reads the roster under a lock that excludes Enlist and other changes. It writes
	// Membership, Joins and CheckIn of the rows that change returns, and raises their Commits.
	ChangeRoster(ctx context.Context, change func(Roster) []ReplicaRow) error
}

// Membership says whether a replica may serve.
type Membership string

// The memberships. Transact, Heartbeat and Set fail with ErrBehind for a replica that is Joining or
// Retired, and Renew reports Behind.
const (
	Unmanaged Membership = ""        // an earlier release: it serves without admission, and never checks in
	Joining   Membership = "joining" // it waits for its admission
	Member    Membership = "member"
	Retired   Membership = "retired" // it has stopped or was silent, so no recovery waits for it
)

// MayServe reports whether the store accepts the transactions of such a replica.
func (m Membership) MayServe() bool { return m == Unmanaged || m == Member }

// ReplicaRow is the row of an incarnation.
type ReplicaRow struct {
	ID         string
	Membership Membership
	Joins      int64 // how often it has asked for admission again
	Commits    int64
	RenewedAt  time.Time
	CheckIn    string // what it or its successor has told the recovery in progress; Enlist clears it with a new generation
}

// Roster is the rows of all replicas, with the history that they were read from.
type Roster struct {
	Standing              // Now, Generation, Identity and Domains
	Registered   Identity // of the database at the last Enlist
	Replicas     []ReplicaRow
	Acknowledged int64 // commits of this process, counted before the read
	// Ended is the replica that wrote the restore marker of this process, if that is known to have ended.
	// Only ReadRoster sets it, and only before the first Enlist.
	Ended string
}

// Recovered names a timeline that has everything again that was told under a generation.
type Recovered struct {
	Identity   Identity
	Generation epoch.Generation
}
