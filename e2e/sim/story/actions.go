package story

import "time"

// What users ask of an authority beside leases. Operators try it at every authority.
type (
	// FreezeScopes freezes a pattern, such as acme/environment:*. The operator lifts the freeze later.
	FreezeScopes struct {
		Pattern string
		For     time.Duration
		In      time.Duration // until it starts
		Expires bool          // it ends by the clock instead
		At      string        // only at this authority
	}
	// Drain drains a scope. The operator lifts the drain later.
	Drain struct {
		Scope string
		For   time.Duration
		At    string // only at this authority
	}
	// LowerOrdinal halves the highest ordinal that has started or succeeded on a scope.
	LowerOrdinal struct{ Scope string }
	// GiveBack ends the keep of a pipeline, as `forgeyard give-back` does.
	GiveBack struct {
		Pipeline string
		On       string // a node
		Scope    string
	}
)

// What is counted beside the verbs.
const (
	OrdinalSucceeded = "ordinal succeeded"
	OrdinalRejected  = "ordinal rejected"
	RolledBack       = "rollback"
	FreezeRejected   = "freeze rejected"
	FreezeOverridden = "freeze overridden"
	DrainRejected    = "drain rejected"
	RefusalJudged    = "refusal judged" // against the freezes and drains that were lifted
	Lifted           = "lifted"
	ReservationUsed  = "reservation used"
	KeyExecuted      = "key executed"
	KeyReplayed      = "key replayed"
	KeyResolved      = "key resolved"
	KeepMade         = "keep made"
	KeepContinued    = "keep continued"
	LeaseShared      = "lease shared"
	NestedAwaited    = "nested job awaited"
	OtherJobSpared   = "other job spared"
	KeyPaused        = "key paused"
	QuotaRejected    = "quota rejected"
	CommandTidied    = "command tidied up"
	StepStopped      = "step stopped"
	CommandPaused    = "command paused"
	HoldSuspended    = "hold suspended"
	CommandResumed   = "suspended, resumed"
	PausedKilled     = "suspended, killed"
	GatedResumed     = "gated hold resumed"
	CallWaited       = "call waited"
	ResponseKept     = "response kept"
	SyncShared       = "sync shared"
	ConnectionsLost  = "shared intent unknown"
	ReleaseWaited    = "release waited"
	ProcessSurvived  = "process survived"
	SurvivorReported = "survivor reported"
	DeviceChosen     = "device chosen"
	ResetWasDue      = "reset was due"
	ResetRetried     = "reset retried"

	TimeReopened        = "time reopened"
	InterruptionTimed   = "interruption timed"
	InterruptionChecked = "interruption checked"
	LostRunnerTimed     = "lost runner timed"

	IdleJobInterrupted = "idle job interrupted"
	SidecarBypassed    = "sidecar bypassed"
	OlderSidecarRan    = "older sidecar ran"

	SilenceEndedHold = "silence ended hold"

	SharedTogether   = "shared holders together"
	ModeChanged      = "shared and ordinary in turn"
	SharedSet        = "lease of a shared set"
	SharedBesideKeep = "shared beside a keep"
	SetParkedByKeep  = "set parked by a keep"

	PermitEnded       = "last permit ended"
	RemoteEndReported = "remote end reported"

	CheckStarted      = "check started"
	CheckPassed       = "check passed"
	CheckFoundOrdinal = "check found ordinal"

	Delegated          = "scope delegated"
	DelegationUsed     = "delegation used"
	DelegationRecalled = "delegation recalled"
	UseConverted       = "use converted"
	UseReported        = "use reported"
)

func actionVerbs() []Verb {
	return []Verb{Reserve{}, FreezeScopes{}, Drain{}, LowerOrdinal{}, GiveBack{}}
}

// Actions lists the names under which the actions of users, and their results, are counted.
func Actions() []string {
	return append(Names(actionVerbs()),
		OrdinalSucceeded, OrdinalRejected, RolledBack, FreezeRejected, FreezeOverridden, DrainRejected, RefusalJudged, Lifted, ReservationUsed,
		KeyExecuted, KeyReplayed, KeyResolved, KeepMade, KeepContinued, LeaseShared, NestedAwaited, OtherJobSpared, KeyPaused, QuotaRejected,
		StepStopped,
		CommandTidied, CommandPaused, HoldSuspended, CommandResumed, PausedKilled, ProcessSurvived, SurvivorReported, DeviceChosen,
		GatedResumed, CallWaited, ResponseKept, ReleaseWaited, SilenceEndedHold, SharedTogether, ModeChanged, PermitEnded, RemoteEndReported,
		SharedSet, SharedBesideKeep, SetParkedByKeep,
		ResetWasDue, ResetRetried, TimeReopened, InterruptionTimed, InterruptionChecked, LostRunnerTimed,
		IdleJobInterrupted, SidecarBypassed, OlderSidecarRan, SyncShared, ConnectionsLost,
		CheckStarted, CheckPassed, CheckFoundOrdinal,
		Delegated, DelegationUsed, DelegationRecalled, UseConverted, UseReported)
}
