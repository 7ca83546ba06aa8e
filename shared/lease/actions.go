package lease

// These are values of Audit.Action for programs outside this module. The manual lists what they mean
// (docs/operate/audit.md). Code of this module uses package auditaction.
// The texts are written out here as they were released, so that a change of that package fails a test.
const (
	ActionBlockedByLease       = "scope-blocked-by-lease"
	ActionKept                 = "scope-kept"
	ActionOrdinalLowered       = "ordinal-lowered"
	ActionOrdinalMoved         = "ordinal-moved"
	ActionOrdinalPassed        = "ordinal-passed"
	ActionOrdinalRecorded      = "ordinal-recorded"
	ActionReopenCancelled      = "reopen-cancelled"
	ActionReopenScheduled      = "reopen-scheduled"
	ActionResetDue             = "reset-due"
	ActionResetFailed          = "reset-failed"
	ActionResetOverdue         = "reset-overdue"
	ForceRequested             = "force-release-requested"
	ForceUnreconciledRequested = "force-release-unreconciled-requested"
)
