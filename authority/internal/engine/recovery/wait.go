package recovery

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/boottime"
)

// Wait is how long a replica has waited for a recovery.
type Wait struct {
	Watched time.Duration // since it has found the new timeline
	Absent  time.Duration // since its last roster of the former one
}

// Absence returns how long ago the last roster was asked for.
func (p *Peers) Absence(now boottime.Instant) time.Duration { return now.Sub(p.askedAt) }

// HaveAllCheckedIn reports whether no replica is missing.
func HaveAllCheckedIn(r store.Roster) bool {
	return !slices.ContainsFunc(r.Replicas, func(row store.ReplicaRow) bool { return isAwaited(row) && !hasCheckedIn(row) })
}

// mayAwaitLateReplica reports whether the missing replicas can still complete the recovery. They may find
// the new primary late, for example through a cached DNS record.
func mayAwaitLateReplica(c Config, r store.Roster, w Wait) bool {
	if r.Switchover { // it was announced, so giving up ends no lease
		return false
	}
	if slices.ContainsFunc(r.Replicas, hasEnded) {
		return false
	}
	absent := w.Absent
	if own, _ := FindReplica(r, c.Replica); !isAwaited(own) { // it may have been away long before the failover
		absent = w.Watched
	}
	// A check-in after maxAbsence would rule out reclaims. The last rosters of two replicas are up to a
	// sweep apart, and the decision takes another one.
	return absent < c.maxAbsence()-2*c.Sweep()
}

func hasEnded(row store.ReplicaRow) bool { return isAwaited(row) && row.CheckIn == endedWithoutCheckIn }

// StartDelay returns how long a starting replica leaves a failover to the others. Its registration would
// make that a data loss without reclaims.
func StartDelay(c Config, r store.Roster) time.Duration {
	if !IsFailover(r) || !mayHaveSurvivor(r) {
		return 0
	}
	isMemberWaiting := slices.ContainsFunc(r.Replicas, func(row store.ReplicaRow) bool {
		return isMember(row) && hasCheckedIn(row) && row.ID != r.Ended
	})
	if isMemberWaiting && !r.Switchover {
		return max(c.maxAbsence(), c.Live) + c.ShortWait()
	}
	return c.Live + c.ShortWait()
}

// mayHaveSurvivor reports whether a replica may be there to complete a recovery, or to allow reclaims.
func mayHaveSurvivor(r store.Roster) bool {
	return hasMembers(r) && slices.ContainsFunc(r.Replicas, func(row store.ReplicaRow) bool {
		return isAwaited(row) && row.ID != r.Ended && row.CheckIn != endedWithoutCheckIn
	})
}

// StopDelay returns how much longer a replica runs on that cannot retire itself. It was told to stop so
// long ago, and has been absent from its database for so long. Only its process has its log.
func StopDelay(c Config, s State, stopping, absent time.Duration) time.Duration {
	left := c.maxAbsence() - stopping
	if c.Lossless || s.IsSealed() { // it can end the recovery, however long it was away
		return max(left, 0)
	}
	return max(min(left, c.maxAbsence()-absent), 0)
}
