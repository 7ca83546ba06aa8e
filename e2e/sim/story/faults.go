package story

import "time"

// Faults of the network between a node and its authority.
type (
	// Lose loses every third message. The connection breaks a moment later.
	Lose struct {
		Node string
		For  time.Duration
	}
	// Delay holds back every other message, so that later ones overtake it.
	Delay struct {
		Node string
		For  time.Duration
		By   time.Duration
		Only []string // instead every answer to these: heartbeat, fetch, acquire, claim, release, account; with result, the message itself
	}
	// Repeat delivers each question to the authority a second time.
	Repeat struct {
		Node  string
		For   time.Duration
		After time.Duration
	}
	// Partition loses every message.
	Partition struct {
		Node    string
		For     time.Duration
		Answers bool // only those to the node
	}
)

// Faults of a machine and its sidecar.
type (
	// Crash kills the sidecar, and starts a new one later.
	Crash struct {
		Node   string
		For    time.Duration
		Writes int // it dies after so many more writes to its disk or its connection
		// LosesData lets the journal lose what was not synced, as after a failed sync. The machine does not boot again.
		LosesData bool
	}
	// Restart stops the sidecar in order, and starts a new one later.
	Restart struct {
		Node  string
		For   time.Duration
		TTL   time.Duration // of the new one; zero: as before
		Older bool          // the new one is of 0.9, until it ends: it stores neither writes nor bypasses
	}
	// PowerCut ends every process of the machine, which boots again later.
	PowerCut struct {
		Node string
		For  time.Duration
	}
	// SlowDisk completes no write.
	SlowDisk struct {
		Node string
		For  time.Duration
		Each time.Duration // every write completes after this long instead
	}
	// FullDisk fails every write.
	FullDisk struct {
		Node string
		For  time.Duration
	}
	// Wipe kills the sidecar. The next one finds its journal damaged, and sets it aside.
	Wipe struct {
		Node  string
		Cache bool // the cache instead
	}
	// Freeze stops the process of the sidecar. Jobs and the kernel continue.
	Freeze struct {
		Node string
		For  time.Duration
	}
	// Sleep stops the whole machine. Boottime continues.
	Sleep struct {
		Node string
		For  time.Duration
	}
	// Drift makes the clocks of the machine run fast, or slow if Percent is negative.
	Drift struct {
		Node    string
		Percent int
	}
	// StepClock sets the wall clock of the machine, and corrects it later. The authority refuses
	// commands while it is minutes ahead.
	StepClock struct {
		Node string
		For  time.Duration
		By   time.Duration
	}
	// Clone runs a second sidecar with the same name on a copy of the data directory. The story
	// calls the copy of a by the name a'.
	Clone struct {
		Node   string
		For    time.Duration
		Beside bool // in the same boot; otherwise on another machine with the same disk image
	}
	// BreakHook makes reset hooks fail.
	BreakHook struct {
		Node     string
		For      time.Duration
		Slow     time.Duration // they take this long instead, and succeed
		Outlives time.Duration // a process of each lives on for this long after its end or its kill
	}
)

// Faults of a virtual machine. Only a node with Guest notices them.
type (
	// PauseMachine stops the whole machine and its boottime, as a hypervisor does. The hardware clock runs on.
	PauseMachine struct {
		Node string
		For  time.Duration
	}
	// SetHardwareClock puts the hardware clock ahead, which looks like a pause.
	SetHardwareClock struct {
		Node string
		By   time.Duration
		For  time.Duration // for this long, it keeps jumping, faster than a heartbeat returns
	}
)

// AlarmRaised counts how often a sidecar has found its hardware clock ahead of boottime.
const AlarmRaised = "alarm-raised"

// GuestFaults lists the verbs that disturb a virtual machine.
func GuestFaults() []Verb { return []Verb{PauseMachine{}, SetHardwareClock{}} }

// Faults of a job.
type (
	// Kill kills a job.
	Kill struct {
		Job     string
		Term    bool // it is cancelled, and releases first, also if it still waits
		Release bool // it lives on, and somebody else releases its hold
		Relay   bool // it lives on, and only the relay to its sidecar ends
	}
	// Pause stops a job. Its command continues.
	Pause struct {
		Job string
		For time.Duration
	}
)

// Faults of an authority. Replicas count from 0.
type (
	// CrashReplica kills a replica, and starts a new one later.
	CrashReplica struct {
		Authority string
		Replica   int
		For       time.Duration
	}
	// FreezeReplica stops a replica, also in the middle of a transaction.
	FreezeReplica struct {
		Authority string
		Replica   int
		For       time.Duration
	}
	// SlowStore makes each step of a transaction take up to By.
	SlowStore struct {
		Authority string
		For       time.Duration
		By        time.Duration
		Commits   bool // only commits are slow, and each takes By
	}
	// FailStore fails transactions at any step, also after their commit.
	FailStore struct {
		Authority string
		For       time.Duration
	}
	// StepStoreClock sets the clock of the database.
	StepStoreClock struct {
		Authority string
		By        time.Duration
	}
	// Restore puts the last Dump back.
	Restore struct {
		Authority string
		Failover  bool          // the copy is a promoted standby, with a new timeline
		MaxTTL    time.Duration // all replicas start again with this setting; zero: they continue
		Forget    bool          // all replicas start again, without their restore marker of the domains
		Unmarked  bool          // all replicas start again, without their restore marker
		// Machines puts the disks of the replicas back too. It happens only if the other site has heard
		// of a change of the domains since the dump, because nothing else can show it.
		Machines bool
	}
	// EndRecovery is `reopen --end-recovery`, as soon as a data loss needs an operator. Without it, the
	// operator on call ends a recovery at the second visit.
	EndRecovery struct{ Authority string }
)

// What the person on call does to holders and waiters.
type (
	// ForceRelease ends the oldest lease of a scope, at every authority.
	ForceRelease struct {
		Scope  string
		Accept bool // what the holder leaves needs no check
	}
	// Prioritize gives the last request in the queue of a scope this priority, at every authority.
	// With priority 0 it is the first request that has a higher one.
	Prioritize struct {
		Scope    string
		Priority int
	}
	// Revoke revokes a node, and admits it again later.
	Revoke struct {
		Node string
		For  time.Duration
	}
)
