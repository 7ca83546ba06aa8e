package recovery

import (
	"maps"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
)

// How far a Log reaches back. A standby that lags by more makes the failover a data loss.
const (
	MaxAge  = 2 * time.Minute
	MaxRows = 20_000
)

// unnumberedKept is how long a Log keeps what has no place among the commits. It is well above MaxAge,
// so nothing is dropped that is newer than the oldest commit.
const unnumberedKept = 5 * time.Minute

// Commit is one transaction of the rules.
type Commit struct {
	At       time.Time // by the store's clock
	Read     []rowDigest
	Commands []store.Command
	Replayed []int // indexes of the Commands that had a stored result
	Changes  store.Changes
}

// NewCommit describes a transaction that is about to commit.
func NewCommit(b store.Batch, l store.Loaded, changes store.Changes) *Commit {
	c := &Commit{At: l.Now, Read: digestRows(l), Commands: b.Commands, Changes: changes}
	for i := range l.Replayed {
		c.Replayed = append(c.Replayed, i)
	}
	return c
}

func (c *Commit) countRows() int {
	if c == nil {
		return 1
	}
	ch := &c.Changes
	return 1 + len(c.Commands) + len(ch.Scopes) + len(ch.Leases) + len(ch.Sessions) +
		len(ch.Audit) + len(ch.Evidence) + len(ch.Reservations) + len(ch.Waiters) + len(ch.Keys)
}

// Log is what a replica has committed, and has sent to nodes, in one generation. The zero value is empty.
type Log struct {
	entries     []entry
	rows        int
	droppedUpTo int64   // the number of the last commit that it lacks
	inFlight    *Commit // has no response yet

	sets      map[string]stamped[uint64]      // by session: the highest version that a node has fetched
	claims    map[string]stamped[lease.Lease] // by id: leases that a commit without a response may have made live
	decisions []stamped[NodeDecision]
	// declarations are in no check-in. The replica writes them again by itself.
	declarations map[string]stamped[Declaration] // by store.NodeKey
}

type entry struct {
	number int64   // 0: it is no commit of the rules, and can be written twice
	commit *Commit // nil: it only says that the number was reached
	at     boottime.Instant
}

type stamped[T any] struct {
	value T
	at    boottime.Instant
}

// Begin records a commit before it is sent. The log has one at a time.
func (l *Log) Begin(c *Commit) { l.inFlight = c }

// Acknowledge records the response to c. It reports false if that is not the commit in flight, because
// it is from an earlier log.
func (l *Log) Acknowledge(c *Commit, number int64, at boottime.Instant) bool {
	if l.inFlight != c {
		return false
	}
	l.inFlight = nil
	l.appendEntry(entry{number, c, at})
	return true
}

// Abandon records that the commit in flight gets no response. It may have happened. A node can learn
// of a claim by a set with an unchanged version, so claims are kept.
func (l *Log) Abandon(at boottime.Instant) {
	c := l.inFlight
	l.inFlight = nil
	if c == nil {
		return
	}
	for _, held := range c.Changes.Leases {
		if held.State == lease.Live {
			putInMap(&l.claims, held.ID, stamped[lease.Lease]{held, at})
		}
	}
}

// RecordSet records that a node gets a set. It may show a commit that has had no response.
func (l *Log) RecordSet(s lease.Session, at boottime.Instant) {
	putInMap(&l.sets, s.ID, stamped[uint64]{max(l.sets[s.ID].value, s.SetVersion), at})
}

// RecordEffect records an effect that was confirmed before it is sent.
func (l *Log) RecordEffect(e lease.Evidence, at boottime.Instant) {
	l.appendEntry(entry{commit: &Commit{Changes: store.Changes{Evidence: []lease.Evidence{e}}}, at: at})
}

// RecordNodeDecision records a decision that the store has acknowledged.
func (l *Log) RecordNodeDecision(d NodeDecision, at boottime.Instant) {
	l.decisions = append(l.decisions, stamped[NodeDecision]{d, at})
}

// RecordDeclaration records a declaration that the store has acknowledged.
func (l *Log) RecordDeclaration(d Declaration, at boottime.Instant) {
	putInMap(&l.declarations, store.NodeKey(d.Visit.Node, d.Visit.Tenants), stamped[Declaration]{d, at})
}

// ListDeclarations returns the last declaration of each node.
func (l *Log) ListDeclarations() (all []Declaration) {
	for _, key := range slices.Sorted(maps.Keys(l.declarations)) {
		all = append(all, l.declarations[key].value)
	}
	return all
}

// RecordSweep records the commits that the replica has reached, so that the log of an idle replica
// ages too.
func (l *Log) RecordSweep(commits int64, at boottime.Instant) {
	l.appendEntry(entry{number: commits, at: at})
	maps.DeleteFunc(l.sets, func(_ string, s stamped[uint64]) bool { return at.Sub(s.at) > unnumberedKept })
	maps.DeleteFunc(l.claims, func(_ string, s stamped[lease.Lease]) bool { return at.Sub(s.at) > unnumberedKept })
	maps.DeleteFunc(l.declarations, func(_ string, s stamped[Declaration]) bool { return at.Sub(s.at) > unnumberedKept })
	l.decisions = slices.DeleteFunc(l.decisions, func(s stamped[NodeDecision]) bool { return at.Sub(s.at) > unnumberedKept })
}

// appendEntry adds an entry, and drops the oldest ones while the log is too old or too large. Once it has
// dropped one without a number, it goes on up to one with a number, so that droppedUpTo covers both.
func (l *Log) appendEntry(e entry) {
	l.entries = append(l.entries, e)
	l.rows += e.commit.countRows()
	droppedUnnumbered := false
	for len(l.entries) > 1 {
		oldest := l.entries[0]
		isBeyondLimits := l.rows > MaxRows || e.at.Sub(oldest.at) > MaxAge
		if !isBeyondLimits && !droppedUnnumbered {
			return
		}
		l.entries[0] = entry{} // lets its commit be collected
		l.entries = l.entries[1:]
		l.rows -= oldest.commit.countRows()
		l.droppedUpTo = max(l.droppedUpTo, oldest.number)
		droppedUnnumbered = oldest.number == 0
	}
}

// listAfter returns what a database may lack that has so many commits of this replica, and whether
// the log reaches back so far.
func (l *Log) listAfter(stored int64) (lost Lost, complete bool) {
	for _, e := range l.entries {
		if e.number == 0 && e.commit != nil {
			lost.Effects = append(lost.Effects, e.commit.Changes.Evidence...)
		} else if e.number > stored && e.commit != nil {
			lost.Commits = append(lost.Commits, *e.commit)
		}
	}
	for session, s := range l.sets {
		putInMap(&lost.Sets, session, s.value)
	}
	for _, id := range slices.Sorted(maps.Keys(l.claims)) {
		lost.Claims = append(lost.Claims, l.claims[id].value)
	}
	for _, d := range l.decisions {
		lost.Decisions = append(lost.Decisions, d.value)
	}
	return lost, l.reachesBackTo(stored)
}

// reachesBackTo reports whether the log has every commit after the stored ones.
func (l *Log) reachesBackTo(stored int64) bool { return stored >= l.droppedUpTo }

func putInMap[K comparable, V any](m *map[K]V, k K, v V) {
	if *m == nil {
		*m = map[K]V{}
	}
	(*m)[k] = v
}
