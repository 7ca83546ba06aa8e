package store

import "errors"

// The errors that callers tell apart. Implementations translate their driver's
// errors into these, once.
var (
	// ErrUnavailable: nothing was done; trying again may help.
	ErrUnavailable = errors.New("store: unavailable")
	// ErrConflict: serialization failure, deadlock, lock timeout or a lock set
	// that kept growing; nothing was done.
	ErrConflict = errors.New("store: conflict")
	// ErrOutcomeUnknown: the commit was sent and got no response, or a warning. Only a retry with
	// the same command ids shows the outcome.
	ErrOutcomeUnknown = errors.New("store: commit outcome unknown")
	// ErrLocked: another process has the embedded file.
	ErrLocked = errors.New("store: in use by another process")
	// ErrBehind: the store lacks commits that were acknowledged to this replica, so an older copy
	// was restored, or another replica has detected a data loss. Nothing was done. Renew says which
	// it is.
	ErrBehind = errors.New("store: acknowledged commits are missing")
	// ErrSchema: the schema is older or newer than this program.
	ErrSchema = errors.New("store: schema version")
)
