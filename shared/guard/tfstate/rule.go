package tfstate

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/forgeyard/concurrency/shared/guard"
)

// lock is one of Terraform's, with the lease that it was taken under.
type lock struct {
	Info json.RawMessage `json:"info"` // as Terraform sent it
	Mark guard.Mark      `json:"mark"`
}

// id is that of Terraform's LockInfo.
func (l *lock) id() string {
	var info struct{ ID string }
	if l == nil || json.Unmarshal(l.Info, &info) != nil {
		return ""
	}
	return info.ID
}

// refusedError is a response to Terraform that the guard knows nothing of.
type refusedError struct {
	status int
	detail string
	holder json.RawMessage // of the lock, which Terraform shows
}

func (e *refusedError) Error() string { return e.detail }

// lockIfSameLease returns l if it was taken under m, which the guard has admitted. A lock of a
// former lease was left behind, and does not count.
func lockIfSameLease(l *lock, m guard.Mark) *lock {
	if l == nil || l.Mark != m {
		return nil
	}
	return l
}

// checkLock decides on a request for a lock; l is the present one, or nil.
func checkLock(l *lock, id string) error {
	switch {
	case id == "":
		return &refusedError{http.StatusBadRequest, "lock info: ID must not be empty", nil}
	case l != nil && l.id() != id:
		return &refusedError{http.StatusLocked, "the state is locked by " + l.id(), l.Info}
	}
	return nil
}

// checkUnlock decides on the end of a lock; one that is gone already has ended.
func checkUnlock(l *lock, id string) error {
	if l != nil && l.id() != id {
		return &refusedError{http.StatusConflict, fmt.Sprintf("lock %q does not exist; the state is locked by %s", id, l.id()), l.Info}
	}
	return nil
}

// checkWrite decides on a write that names the lock id, or none.
func checkWrite(l *lock, id string) error {
	switch {
	case l != nil && l.id() != id:
		return &refusedError{http.StatusLocked, "the state is locked by " + l.id(), l.Info}
	case l == nil && id != "":
		return &refusedError{http.StatusConflict, fmt.Sprintf("lock %q has ended", id), nil}
	}
	return nil
}

// checkSerialRises keeps a delayed upload from bringing an older state back.
func checkSerialRises(old, state []byte) error {
	var was, is struct {
		Serial  uint64
		Lineage string
	}
	if err := json.Unmarshal(state, &is); err != nil {
		return &refusedError{http.StatusBadRequest, "state: " + err.Error(), nil}
	}
	if old == nil || json.Unmarshal(old, &was) != nil || was.Lineage != is.Lineage || is.Serial > was.Serial || bytes.Equal(old, state) {
		return nil
	}
	return &refusedError{http.StatusConflict, fmt.Sprintf("serial %d of the state must be above %d, which is stored", is.Serial, was.Serial), nil}
}
