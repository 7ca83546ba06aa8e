package auditaction

// ActorOnNode joins a holder and its node in the actor of a line. The stores recognise by it that a
// ScopeReopened line is a decision. The index audit_decisions of both SQL stores contains this text,
// ScopeReopened and FreezeOverridden.
const ActorOnNode = " on node "

// These actions close a scope.
const (
	// ScopeBlockedByLease says that the end of a lease has blocked its scope. The line names the lease, and
	// follows the line of that end in the same transaction.
	ScopeBlockedByLease = "scope-blocked-by-lease"
	// ScopeBlocked says that a node has reported a grant that the store has lost.
	ScopeBlocked = "scope-blocked"
	// DataLoss says that a data loss has closed the scope.
	DataLoss = "history-cut"
	// ScopeQuarantined says that the scope has gone to quarantine, for any cause.
	ScopeQuarantined = "scope-quarantined"
)

// These actions open a closed scope.
const (
	ScopeReopened = "scope-reopened"
	// ScopeCleaned says that a reset has succeeded.
	ScopeCleaned = "scope-cleaned"
	// ScopeMoved says that another site owns the scope, and decides about it.
	ScopeMoved = "scope-moved"
	// ReopenUnreconciled says that a force release has opened the scope without a check.
	ReopenUnreconciled = "reopen-unreconciled"
)

// These actions are about a scope while it is blocked.
const (
	ReconcileClaimed = "reconcile-claimed"
	EffectResolved   = "effect-resolved"
	// EffectContradicted says that an outcome was refused, because it contradicts the stored one.
	EffectContradicted = "effect-contradicted"
	// ReopenScheduled says that the time of a timed block has begun for a lease.
	ReopenScheduled = "reopen-scheduled"
	// ReopenCancelled says that a timed block, or the wait for reports after a data loss, has come to need an operator.
	ReopenCancelled = "reopen-cancelled"
	// ReportedLate says that a lost runner has reported unknown outcomes after its scope had reopened.
	ReportedLate = "reported-late"
)

// These actions are about resets.
const (
	// ResetDue says that a scope is closed only until its reset hook has run.
	ResetDue = "reset-due"
	// ResetAwaited says that the block by a lease was left to the reset hook, and not sent to a webhook.
	// If no hook ends that block, ResetOverdue follows.
	ResetAwaited = "reset-awaited"
	// ResetFailed says that a reset has failed, and is retried.
	ResetFailed = "reset-failed"
	// ResetOverdue says that the reset hook should have opened the scope by now.
	ResetOverdue = "reset-overdue"
)

// These actions are about one lease.
const (
	// LeasePrefix begins each of them except WriteRejected, and each action that LeaseEnded returns.
	LeasePrefix = "lease-"

	LeaseAccounted  = "lease-accounted"
	LeaseDraining   = "lease-draining"
	LeaseOutlived   = "lease-outlived"
	LeaseOverdue    = "lease-overdue"
	LeaseReclaimed  = "lease-reclaimed"
	LeaseRestored   = "lease-restored"
	LeaseSettled    = "lease-settled"
	LeaseSuperseded = "lease-superseded"

	// WriteRejected is written only for the first stale write of a lease.
	WriteRejected = "write-rejected"
)

// LeaseEnded returns the action for the end of a lease, such as "lease-expired".
func LeaseEnded[Reason ~string](why Reason) string { return LeasePrefix + string(why) }

// These actions ask a second operator for a force release. Their lines are the only record of the request.
const (
	ForceRequested             = "force-release-requested"
	ForceUnreconciledRequested = "force-release-unreconciled-requested"
)

// These actions are about keeps and delegations.
const (
	ScopeKept          = "scope-kept"
	ScopeDelegated     = "scope-delegated"
	DelegationUsed     = "delegation-used"
	DelegationRecalled = "delegation-recalled"
)

// These actions are about the order of requests.
const (
	PriorityChanged = "priority-changed"
	// OrdinalLowered says that an operator has lowered the ordinal.
	OrdinalLowered = "ordinal-lowered"
	// OrdinalMoved says that the ordinal came from another site.
	OrdinalMoved = "ordinal-moved"
	// OrdinalPassed says that a rollback was granted although a higher ordinal had started.
	OrdinalPassed = "ordinal-passed"
	// OrdinalRecorded says that an ordinal has succeeded which no release has recorded.
	OrdinalRecorded = "ordinal-recorded"
	// OrdinalNotRecorded says that a killed command was resolved as succeeded without its ordinal.
	OrdinalNotRecorded = "ordinal-not-recorded"
)

// FreezeOverridden says that a job was granted a scope in spite of a freeze.
const FreezeOverridden = "freeze-overridden"

// ReservationMade returns the action for a new reservation of a kind, such as "freeze-made".
func ReservationMade[Kind ~string](k Kind) string { return string(k) + "-made" }

// ReservationProlonged returns the action for a later end of a reservation, such as "freeze-prolonged".
func ReservationProlonged[Kind ~string](k Kind) string { return string(k) + "-prolonged" }

// ReservationReleased returns the action for a reservation that was lifted, such as "freeze-released".
func ReservationReleased[Kind ~string](k Kind) string { return string(k) + "-released" }

// These actions are about idempotency keys.
const (
	// IdempotencyPrefix begins each of them.
	IdempotencyPrefix = "idempotency-"

	IdempotencyForeign  = "idempotency-foreign"
	IdempotencyLate     = "idempotency-late"
	IdempotencyResolved = "idempotency-resolved"
	IdempotencyRetried  = "idempotency-retried"
	IdempotencyUnknown  = "idempotency-unknown"
	// IdempotencyContradicted says that an outcome was refused, because it contradicts the stored one.
	IdempotencyContradicted = "idempotency-contradicted"
)

// These actions are about nodes, their sessions and join tokens.
const (
	// NodePrefix begins the actions that NodeChanged returns.
	NodePrefix = "node-"

	NodeEnrolled     = "node-enrolled"
	SessionReplaced  = "session-replaced"
	SessionRevoked   = "session-revoked"
	JoinTokenMade    = "join-token-made"
	JoinTokenRevoked = "join-token-revoked"
)

// NodeChanged returns the action for an operator's decision that puts a node into a state, such as "node-revoked".
func NodeChanged[State ~string](to State) string { return NodePrefix + string(to) }

// These actions are about a failover or a restore of the database.
const (
	SwitchoverPrepared  = "switchover-prepared"
	SwitchoverCancelled = "switchover-cancelled"
	FailoverRecovered   = "failover-recovered"
	AuthorityRecovered  = "authority-recovered"
	RecoveryEnded       = "recovery-ended"
	GrantForgotten      = "grant-forgotten"

	RestrictionRestored = "restriction-restored"
	RestrictionLifted   = "restriction-lifted"
	// QuarantineLifted stands for RestrictionLifted on a quarantine, so that a later merge finds the line.
	QuarantineLifted = "quarantine-lifted"
)

// A replica writes these actions when links of the audit chain are gone that it has seen.
const (
	// TailLost says that the links went with a restore or a failover.
	TailLost = "audit-tail-lost"
	// TailRemoved says that the database shows no restore, which is a problem.
	TailRemoved = "audit-tail-removed"
)
