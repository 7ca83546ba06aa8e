package nodehealth

import "time"

// Conflict is the latest refusal of a process that has asked for the session of a node, which another process has.
type Conflict struct {
	Session   string    `json:"session"`    // of the other process
	ExpiresAt time.Time `json:"expires_at"` // of that session, at the refusal
	JobError  string    `json:"job_error"`  // that the jobs of the refused process get
	RefusedAt time.Time `json:"refused_at"` // Merge sets it
	// BothRun is true if the session was renewed between two refusals. A node that has rebooted is refused too,
	// until its former session has expired, but nobody renews that one. Merge sets it.
	BothRun bool `json:"both_run,omitempty"`
}

// isRecent reports whether the refused process may still be trying.
func (c Conflict) isRecent(now time.Time) bool { return now.Sub(c.RefusedAt) <= faultTime }

// mergeConflict returns what is known after a further refusal.
func mergeConflict(known, refusal Conflict, at time.Time) Conflict {
	wasRenewed := refusal.Session == known.Session && refusal.ExpiresAt.After(known.ExpiresAt)
	refusal.BothRun = known.isRecent(at) && (known.BothRun || wasRenewed)
	refusal.RefusedAt = at
	refusal.JobError = cleanJobError(refusal.JobError)
	return refusal
}
