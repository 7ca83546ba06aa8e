package story

import "time"

// Maintenance of an authority, and its failovers.
type (
	// Failover promotes a standby of the database.
	Failover struct {
		Authority string
		Lag       time.Duration // the primary works on for so long, and the standby gets nothing of that
		For       time.Duration // no server responds for so long
		Kills     time.Duration // replica 0 dies with the primary, and starts again after so long
		Late      time.Duration // the last replica finds the new primary so much later than the others
	}
	// ReplaceReplica ends a replica, and starts a new one For after its end. A clean stop may wait for the database.
	ReplaceReplica struct {
		Authority string
		Replica   int
		For       time.Duration
		Crash     bool // it does not stop cleanly
		Forget    bool // the new one has no restore marker
	}
	// CutOffReplica keeps a replica from its database.
	CutOffReplica struct {
		Authority string
		Replica   int
		For       time.Duration
	}
)

// How a failover has ended.
const (
	FailoverRecovered   = "failover recovered"
	FailoverReplayed    = "lost grant replayed"
	FailoverLostData    = "failover with data loss"
	LateReplicaAwaited  = "late replica awaited"
	StopDelayed         = "stop delayed"
	LeaseReclaimed      = "lease reclaimed"
	LostGrantReclaimed  = "lost grant reclaimed"
	RestrictionRestored = "restriction restored"
	RecoveryEnded       = "recovery ended"
)

// Authorities with replicas of an older release.
const (
	SomeOlderReplicas = "some older replicas"
	OnlyOlderReplicas = "only older replicas"
)

// FailoverFaults lists these verbs.
func FailoverFaults() []Verb { return []Verb{Failover{}, ReplaceReplica{}, CutOffReplica{}} }

// Failovers lists the names under which they and their results are counted.
func Failovers() []string {
	return append(Names(FailoverFaults()), FailoverRecovered, FailoverReplayed, FailoverLostData, LeaseReclaimed, LostGrantReclaimed,
		LateReplicaAwaited, StopDelayed, RestrictionRestored, RecoveryEnded, SomeOlderReplicas, OnlyOlderReplicas)
}
