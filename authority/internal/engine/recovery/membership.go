package recovery

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/boottime"
)

// Config of one replica.
type Config struct {
	Replica  string        // its id
	Live     time.Duration // how long a replica may be silent before it is retired, or a recovery stops waiting for it
	Pause    time.Duration // max_ttl + lock_delay: no replica pauses for less after a data loss
	Lossless bool          // the operator has declared that no failover loses a commit
}

// Sweep is the time between two reads of the roster.
func (c Config) Sweep() time.Duration { return c.Live / 10 }

// ShortWait is how long a newcomer waits for its admission. It is also how long a recovery waits for a
// missing replica if failovers are declared Lossless.
func (c Config) ShortWait() time.Duration { return 3 * c.Sweep() }

// maxAbsence is how long a replica can have been without its database, and still know that no
// newcomer has granted anything. A newcomer that it has not seen grants nothing for Pause. The limit is
// four fifths of Pause: the last fifth is a margin for two clocks that run 8 % apart.
func (c Config) maxAbsence() time.Duration { return c.Pause / 5 * 4 }

// retiredKept is how long a retired replica still has to be in the roster of a new timeline. It is far
// longer than a replica keeps its transactions in its recovery log.
const retiredKept = time.Hour

// Peers is what this replica has seen of the roster, even if a failover has lost it since.
// The zero value has seen nothing.
type Peers struct {
	rows    map[string]peer
	askedAt boottime.Instant // when the last roster was requested
	lostAt  boottime.Instant // the time given to RecordDataLoss; 0: none
}

type peer struct {
	store.ReplicaRow
	seenAt    boottime.Instant // when the row was first seen with this membership
	renewedAt boottime.Instant // as far as this replica can tell
}

// Observe records a roster, and when it was requested. After a gap between two rosters, the silence of
// the other replicas counts from zero again, because the database may have been unreachable for them too.
func (p *Peers) Observe(c Config, r store.Roster, asked boottime.Instant) {
	if asked.Before(p.askedAt) {
		return
	}
	hadGap := asked.Sub(p.askedAt) > c.Live/2
	rows := make(map[string]peer, len(r.Replicas))
	for _, row := range r.Replicas {
		known, ok := p.rows[row.ID]
		if !ok || known.Membership != row.Membership {
			known.seenAt = asked
		}
		hasChanged := !known.RenewedAt.Equal(row.RenewedAt) || known.Membership != row.Membership
		switch {
		case !ok:
			silence := max(r.Now.Sub(row.RenewedAt), 0)
			known.renewedAt = asked.Add(-min(silence, c.Live))
		case hasChanged, hadGap && row.Membership != store.Unmanaged:
			known.renewedAt = asked
		}
		known.ReplicaRow = row
		rows[row.ID] = known
	}
	p.rows = rows
	p.askedAt = asked
}

// RecordDataLoss notes the time of a data loss. The loss may have removed the rows of other replicas. These
// admit themselves during the pause that follows, so they can serve before any roster has shown them.
// They grant nothing during the pause, but they can store a freeze.
func (p *Peers) RecordDataLoss(at boottime.Instant) { p.lostAt = at }

func (p *Peers) isSilent(c Config, id string) bool {
	return p.askedAt.Sub(p.rows[id].renewedAt) >= c.Live
}

// PlanUpkeep returns the rows that a member changes: it admits the newcomers that it has observed, and
// retires the silent ones.
func (p *Peers) PlanUpkeep(c Config, r store.Roster) (changed []store.ReplicaRow) {
	if own, _ := FindReplica(r, c.Replica); !isMember(own) {
		return nil
	}
	for _, row := range r.Replicas {
		known, ok := p.rows[row.ID]
		switch {
		case !ok || known.Joins != row.Joins: // this replica has not observed its last application yet
			continue
		case row.ID == c.Replica || !isAwaited(row):
			continue
		case row.Membership == store.Joining:
			row.Membership = store.Member
		case known.RenewedAt.Equal(row.RenewedAt) && p.isSilent(c, row.ID):
			row.Membership = store.Retired
		default:
			continue
		}
		changed = append(changed, row)
	}
	return changed
}

// isAwaited reports whether a recovery waits for a replica. One that is joining may have been admitted
// by a commit that the failover has lost.
func isAwaited(row store.ReplicaRow) bool {
	return row.Membership == store.Member || row.Membership == store.Joining
}

func isMember(row store.ReplicaRow) bool { return row.Membership == store.Member }

// FindReplica returns the row of a replica.
func FindReplica(r store.Roster, id string) (store.ReplicaRow, bool) {
	if i := slices.IndexFunc(r.Replicas, func(row store.ReplicaRow) bool { return row.ID == id }); i >= 0 {
		return r.Replicas[i], true
	}
	return store.ReplicaRow{}, false
}

// HasAllCommits reports whether the roster has the row of this replica with each acknowledged commit.
func HasAllCommits(c Config, r store.Roster) bool {
	own, ok := FindReplica(r, c.Replica)
	return ok && own.Commits >= r.Acknowledged
}

// describeUnknownServer checks whether the lost commits may include those of a replica that the recovery
// does not wait for. It returns the reason if so, and "" otherwise. r is the roster of the new timeline.
func (p *Peers) describeUnknownServer(c Config, r store.Roster, now boottime.Instant) string {
	if p.lostAt != 0 && now.Sub(p.lostAt) < c.maxAbsence() { // nothing has been granted since that data loss
		return "the pause after the last data loss has not ended"
	}
	if away := p.Absence(now); away > c.maxAbsence() {
		return fmt.Sprintf("replica %s has not reached the database for %s, which is longer than %s",
			c.Replica, away.Round(time.Second), c.maxAbsence())
	}
	for _, id := range slices.Sorted(maps.Keys(p.rows)) {
		known := p.rows[id]
		stored, ok := FindReplica(r, id)
		switch {
		case known.Membership == store.Retired && now.Sub(known.seenAt) > retiredKept:
			continue // it was retired too long ago to have served in the lost part
		case !ok || stored.Joins < known.Joins:
			return fmt.Sprintf("the database has lost the start of replica %s", id)
		}
	}
	for _, row := range r.Replicas {
		hasStopped := row.RenewedAt.Equal(p.rows[row.ID].RenewedAt) && p.isSilent(c, row.ID)
		if row.Membership == store.Unmanaged && !hasStopped {
			return fmt.Sprintf("replica %s is of an earlier release", row.ID)
		}
	}
	return ""
}

// Application is the request of a replica to serve.
type Application struct {
	Paused bool // it grants nothing for the whole pause of a data loss, and nor does a replica that starts now
	// Verified says that the database still has everything that Predecessor knew to be in it. It is also
	// true for a new database.
	Verified bool
	// Predecessor is the replica that the restore marker names, or this one before it was retired.
	Predecessor string
	First       store.Roster // as read after the application
}

// Plan returns the rows that the applicant changes, and whether it is a member then. hopeless says
// that nobody is left to admit it.
func (a Application) Plan(c Config, r store.Roster) (changed []store.ReplicaRow, member, hopeless bool) {
	own, _ := FindReplica(r, c.Replica)
	if isMember(own) {
		return nil, true, false
	}
	if own.Membership == store.Retired {
		own.Membership = store.Joining
		own.Joins++
		changed = []store.ReplicaRow{own}
	}
	own.Membership = store.Member
	others := slices.DeleteFunc(slices.Clone(r.Replicas), func(row store.ReplicaRow) bool { return row.ID == c.Replica })
	predecessor, _ := FindReplica(r, a.Predecessor)
	// The applicant admits itself in four cases: it replaces a verified predecessor, it pauses anyway, the database
	// is verified and has no other member, or an unmanaged replica is active.
	switch {
	case a.Verified && isMember(predecessor):
		predecessor.Membership = store.Retired
		return []store.ReplicaRow{own, predecessor}, true, false
	case a.Paused:
		return []store.ReplicaRow{own}, true, false
	case a.Verified && !slices.ContainsFunc(others, isMember):
		return []store.ReplicaRow{own}, true, false
	case slices.ContainsFunc(others, a.isActiveAndUnmanaged):
		return []store.ReplicaRow{own}, true, false
	}
	mayLeadToAdmission := func(row store.ReplicaRow) bool {
		isLiveAndUnmanaged := row.Membership == store.Unmanaged && r.Now.Sub(row.RenewedAt) < c.Live
		return isAwaited(row) || isLiveAndUnmanaged
	}
	return changed, false, !slices.ContainsFunc(others, mayLeadToAdmission)
}

// isActiveAndUnmanaged reports whether a replica that needs no admission has committed since the application. It
// admits nobody, but it would have noticed a restore.
func (a Application) isActiveAndUnmanaged(row store.ReplicaRow) bool {
	before, ok := FindReplica(a.First, row.ID)
	return ok && row.Membership == store.Unmanaged && !row.RenewedAt.Equal(before.RenewedAt)
}

// PlanLeave returns the row of a replica that stops cleanly.
func PlanLeave(c Config, r store.Roster) []store.ReplicaRow {
	own, _ := FindReplica(r, c.Replica)
	own.Membership = store.Retired
	return []store.ReplicaRow{own}
}
