package store

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// ErrFull is added to the error of a write that failed because the disk of the store is full.
var ErrFull = errors.New("the disk of the store is full")

// Health is the part of the contract for health checks. No call locks a row that a transaction
// needs, and no call reads more when more rows have ended.
type Health interface {
	// Survey reads everything that has not ended, in one snapshot. Each list has at most limit rows.
	Survey(ctx context.Context, limit int) (Survey, error)

	// Epochs reads at most limit scopes whose ids are above after, in the order of their ids.
	Epochs(ctx context.Context, after scope.ID, limit int) ([]Epochs, error)

	// Replicas lists the incarnations that have renewed their rows within live, by id.
	Replicas(ctx context.Context, live time.Duration) (Replicas, error)

	// PutNote stores what an incarnation reports to the others about itself. It also deletes the notes
	// of incarnations that have no row any more.
	PutNote(ctx context.Context, incarnation, note string) error

	// Database describes the database that holds the records.
	Database(ctx context.Context) (Database, error)

	// ProbeKeys uses the idempotency records as a request does, and changes nothing. It blocks
	// while a request would block.
	ProbeKeys(ctx context.Context) error
}

// Survey is what has not ended, at one moment.
type Survey struct {
	Now        time.Time
	Generation epoch.Generation
	DataLossAt time.Time // of the last data loss; zero: none

	Leases       []lease.Lease // not ended
	Unsettled    []lease.Lease
	Calls        []lease.Evidence // effects of Unsettled that have no outcome
	Waiters      []waitqueue.Waiter
	Reservations []reservation.Reservation // stored as pending or active
	Sessions     []lease.Session           // not ended, and those that Leases and Waiters name
	Scopes       []lease.Record            // not open, and those that Leases, Waiters and Reservations name
	Nodes        []Node                    // those that Sessions name, and others of the same names
}

// MissingSessions lists the sessions that Leases and Waiters name and Sessions lacks.
func (s Survey) MissingSessions() []string {
	seen := map[string]bool{"": true} // an operator's lease has no session
	for _, v := range s.Sessions {
		seen[v.ID] = true
	}
	out := []string{}
	for _, l := range s.Leases {
		out = appendIfUnseen(out, seen, l.Session)
	}
	for _, w := range s.Waiters {
		out = appendIfUnseen(out, seen, w.Session)
	}
	return out
}

// NodeKeys lists the keys that the nodes of Sessions can have.
func (s Survey) NodeKeys() []string {
	out := make([]string, 0, 2*len(s.Sessions))
	for _, v := range s.Sessions {
		out = append(out, v.Node, NodeKey(v.Node, v.Tenants))
	}
	return out
}

// MissingScopes lists the scopes that Leases, Waiters and Reservations name and Scopes lacks.
func (s Survey) MissingScopes() []scope.Scope {
	seen := make(map[scope.Scope]bool, len(s.Scopes)+len(s.Leases))
	for _, r := range s.Scopes {
		seen[r.Scope] = true
	}
	out := slices.Grow([]scope.Scope(nil), len(s.Leases))
	for _, l := range s.Leases {
		out = appendIfUnseen(out, seen, l.Scope)
	}
	for _, w := range s.Waiters {
		for _, a := range w.ScopeRequests {
			out = appendIfUnseen(out, seen, a.Scope)
		}
	}
	for _, r := range s.Reservations {
		if on, err := scope.Parse(r.On); err == nil && r.Kind != reservation.Freeze {
			out = appendIfUnseen(out, seen, on)
		}
	}
	return out
}

func appendIfUnseen[T comparable](list []T, seen map[T]bool, v T) []T {
	if seen[v] {
		return list
	}
	seen[v] = true
	return append(list, v)
}

// Epochs are the two records of the highest epoch of a scope.
type Epochs struct {
	Scope  scope.Scope
	Stored epoch.Epoch // in the row of the scope
	Issued epoch.Epoch // the highest of its stored leases, ended ones too; 0: it has none
}

// Replicas are the processes that use a store.
type Replicas struct {
	Now         time.Time
	Schema      int64 // version of the database
	KnownSchema int64 // the newest that this program knows
	Live        []Replica
}

// Replica is the row of one incarnation.
type Replica struct {
	ID        string
	RenewedAt time.Time
	Note      string // empty: it has stored none
}

// Database is what a database says about itself. What a kind of database lacks is zero.
type Database struct {
	Version  string
	Settings map[string]string // by the database's own names, in its own words

	Standbys     int           // servers that stream from this one
	Managed      bool          // a managed service, which may replicate in a way that the server does not show
	Pooled       bool          // the store reaches it through a pooler
	Unvacuumed   []string      // tables for which autovacuum is switched off
	Transactions []Transaction // of other connections, which keep old row versions alive

	Path     string // of an embedded database
	LogBytes int64  // size of its write-ahead log
	Disks    []Disk // that hold it and its restore marker
}

// Transaction is an open transaction of a database server.
type Transaction struct {
	Process int
	Horizon string        // stays the same for as long as it keeps the same row versions alive
	Age     time.Duration // 0: the server hides it from this role
}

// Disk is the file system of one folder.
type Disk struct {
	Folder     string
	Kind       string // DiskMemory, DiskNetwork, or empty for any other
	Size, Free uint64 // bytes; Free is what a process without privileges may use
}

// The kinds of file systems that do not suit a database.
const (
	DiskMemory  = "memory"
	DiskNetwork = "network"
)
