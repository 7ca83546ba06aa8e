package recovery

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/boottime"
)

// Wait is how long a replica has waited for a recovery.
type Wait struct {
	Watched time.Duration // time since the replica noticed the failover
	Absent  time.Duration // time since the replica last read the roster before the failover
}

// Absence returns how long ago the last roster was asked for.
func (p *Peers) Absence(now boottime.Instant) time.Duration { return now.Sub(p.askedAt) }

// HaveAllCheckedIn reports whether no replica is missing.
func HaveAllCheckedIn(r store.Roster) bool {
	isMissing := func(row store.ReplicaRow) bool { return isAwaited(row) && !hasCheckedIn(row) }
	return !slices.ContainsFunc(r.Replicas, isMissing)
}

// mayAwaitLateReplica reports whether the missing replicas can still complete the recovery. They may find
// the new primary late, for example through a cached DNS record.
func mayAwaitLateReplica(c Config, r store.Roster, w Wait) bool {
	if r.Switchover {
		// A switchover is announced in advance, so no lease ends if the recovery stops waiting.
		return false
	}
	if slices.ContainsFunc(r.Replicas, hasEnded) {
		return false
	}
	absent := w.Absent
	own, _ := FindReplica(r, c.Replica)
	if !isAwaited(own) {
		// This replica may have been away since long before the failover, so Absent would be too long.
		absent = w.Watched
	}
	// A check-in after maxAbsence would rule out reclaims. Stop two sweeps earlier: another replica may
	// have read its last roster one sweep before this one, and the decision takes one more sweep.
	return absent < c.maxAbsence()-2*c.Sweep()
}

func hasEnded(row store.ReplicaRow) bool { return isAwaited(row) && row.CheckIn == endedWithoutCheckIn }

// StartDelay returns how long a starting replica waits for the others to recover from a failover.
// If it registered sooner, the failover would count as a data loss, and no lease could be reclaimed.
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

// StopDelay returns how much longer a stopping replica keeps running if it cannot retire itself.
// A recovery may need its log of commits, which is lost when the process ends.
// stopping is the time since it was told to stop, and absent is the time since it last read the roster.
func StopDelay(c Config, s State, stopping, absent time.Duration) time.Duration {
	left := c.maxAbsence() - stopping
	if c.Lossless || s.IsSealed() {
		// The replica can still help to complete the recovery, however long it was absent.
		return max(left, 0)
	}
	return max(min(left, c.maxAbsence()-absent), 0)
}
