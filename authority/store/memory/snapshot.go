package memory

import (
	"strconv"

	"github.com/forgeyard/concurrency/authority/store"
)

// Snapshot is a backup of a Database. It can be restored any number of times.
type Snapshot struct {
	records  *records
	identity store.Identity
}

// Method is a way to restore a Snapshot.
type Method string

// The methods.
const (
	// Dump loads the records into a new database system.
	Dump Method = "dump"
	// FileCopy keeps the identity. Only the count of commits and the restore marker show it.
	FileCopy Method = "file-copy"
	// Failover promotes a standby: the same system on a new timeline.
	Failover Method = "failover"
)

// Snapshot copies what is committed.
func (db *Database) Snapshot() Snapshot {
	db.mu.Lock()
	defer db.mu.Unlock()
	return Snapshot{records: db.clone(), identity: db.identity}
}

// Restore replaces the records. Calls that are in progress fail. Each Store stays open, and its
// next call sees the restored records.
func (db *Database) Restore(s Snapshot, how Method) {
	db.mu.Lock()
	defer db.mu.Unlock()
	forEach(db.calls, (*call).abort)
	db.records, db.identity = s.records.clone(), s.identity
	db.histories++
	switch name := strconv.Itoa(db.histories); how {
	case Dump:
		db.identity.System = name
	case Failover:
		db.identity.Timeline = name
	}
}
