package memory

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/enlist"
	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/lease"
)

// Config of a Database.
type Config struct {
	Now       func() time.Time // the clock of the database
	Authority string           // the identity of the authority, a ULID; empty: a fixed one

	// Committed sees each transaction of the rules at its commit, also one whose response is
	// lost. It may be nil. It must not call the database, and must not change its argument.
	Committed func(Commit)
	// SitesSaved sees each state of the sites and domains at its commit, by the same rules.
	SitesSaved func(domain.State)
}

// Commit is what one transaction wrote.
type Commit struct {
	store.Changes
	Granted []lease.Lease // those of Leases that are new
	Ended   []lease.Lease // those of Leases that this transaction ended
}

// Database is the counterpart of a Postgres server. Each replica opens a Store on it.
type Database struct {
	cfg Config

	mu       sync.Mutex
	unlocked sync.Cond // a call has released its locks
	*records
	identity  store.Identity
	opened    int     // stores so far
	histories int     // systems and timelines that were named so far
	calls     []*call // in progress
	locks     map[lockName]*call
	dueTurn   int // where the next list of due scopes begins that is too long
}

// New returns an empty database.
func New(cfg Config) *Database {
	cfg.Authority = cmp.Or(cfg.Authority, "00000000000000000000000001")
	never := time.Unix(0, 0).UTC()
	db := &Database{
		cfg:      cfg,
		records:  newRecords(authorityRow{cutAt: never, unsureAt: never}),
		identity: store.Identity{System: "1", Timeline: "1"}, histories: 1,
		locks: map[lockName]*call{},
	}
	db.unlocked.L = &db.mu
	return db
}

// AuthorityID returns the identity of the authority.
func (db *Database) AuthorityID() string { return db.cfg.Authority }

// now has the resolution of Postgres.
func (db *Database) now() time.Time { return db.cfg.Now().UTC().Truncate(time.Microsecond) }

// Options of a Store.
type Options struct {
	MaxTTL  time.Duration // the longest ttl of any session
	Outside *Outside      // nil: the replica has no restore marker
	Hook    Hook          // nil: calls run straight through, and block while they wait for a lock
}

// Store is the connection of one process to a Database.
type Store struct {
	db     *Database
	opts   Options
	number int

	// Under db.mu.
	own    enlist.Record // Replica is empty before Enlist
	closed bool
}

var (
	_ store.Store       = (*Store)(nil)
	_ store.Replication = (*Store)(nil)
	_ store.Recovery    = (*Store)(nil)
)

// Open connects a process to the database.
func (db *Database) Open(o Options) *Store {
	db.mu.Lock()
	defer db.mu.Unlock()
	db.opened++
	return &Store{db: db, opts: o, number: db.opened}
}

// Number counts the stores of a database from 1. A restore does not reuse a number.
func (s *Store) Number() int { return s.number }

// Disconnect fails the calls of s that are in progress, and releases their locks at once.
// Postgres does that to a process that is paused in a transaction. Later calls work.
func (s *Store) Disconnect() {
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	s.disconnect()
}

func (s *Store) disconnect() {
	for _, c := range s.db.calls {
		if c.store == s {
			c.abort()
		}
	}
}

// Kill closes s as the death of its process does: the restore marker is not written again.
func (s *Store) Kill() {
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	s.closed = true
	s.disconnect()
}

// Close implements store.Store. Calls that are in progress fail.
func (s *Store) Close() error {
	s.db.mu.Lock()
	s.saveMarker()
	s.db.mu.Unlock()
	s.Kill()
	return nil
}

// AuthorityID implements store.Store.
func (s *Store) AuthorityID(ctx context.Context) (string, error) {
	return runRead(ctx, s, "AuthorityID", func(db *Database) string { return db.AuthorityID() })
}
