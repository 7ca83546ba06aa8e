package lease

// The marks of an ended lease whose scope waits for its reset hook.
const (
	// markResetDue: nothing is unknown about the lease, but no reset has followed its use.
	markResetDue Mark = "reset-due"
	// markResetFailed: the hook has failed under the lease, and is retried. The value says why.
	markResetFailed Mark = "reset-failed"
)

// ActionResetDue is the audit action of a scope that is closed only until its reset hook has run.
const ActionResetDue = "reset-due"

// ActionResetFailed is the audit action of a failed reset that is retried.
const ActionResetFailed = "reset-failed"

// IsResetDue reports whether l has ended cleanly, and keeps its scope closed only until a reset.
func (l Lease) IsResetDue() bool { return l.Unsettled && l.hasMark(markResetDue) }

// ResetFailure says why the reset under l has failed, if it is retried. Otherwise it is empty.
func (l Lease) ResetFailure() string { return l.CurrentMarks()[markResetFailed] }
