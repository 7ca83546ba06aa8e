package lease

import "github.com/forgeyard/concurrency/shared/lease/auditaction"

// These are values of Audit.Action for programs outside this module. The manual lists what they mean
// (docs/operate/audit.md). Code of this module uses package auditaction.
const (
	ActionBlockedByLease       = auditaction.ScopeBlockedByLease
	ActionKept                 = auditaction.ScopeKept
	ActionOrdinalLowered       = auditaction.OrdinalLowered
	ActionOrdinalMoved         = auditaction.OrdinalMoved
	ActionOrdinalPassed        = auditaction.OrdinalPassed
	ActionOrdinalRecorded      = auditaction.OrdinalRecorded
	ActionReopenCancelled      = auditaction.ReopenCancelled
	ActionReopenScheduled      = auditaction.ReopenScheduled
	ActionReportedLate         = auditaction.ReportedLate
	ActionResetDue             = auditaction.ResetDue
	ActionResetFailed          = auditaction.ResetFailed
	ActionResetOverdue         = auditaction.ResetOverdue
	ForceRequested             = auditaction.ForceRequested
	ForceUnreconciledRequested = auditaction.ForceUnreconciledRequested
)
