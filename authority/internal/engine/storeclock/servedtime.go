package storeclock

import (
	"encoding/json"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
)

// ServedTime says for how long replicas have served since they first saw a session with its present
// expiry. Each count is a sum of boottimes that do not overlap, so it is never more than the time
// since the last renewal, whatever the store's clock does. It is immutable.
type ServedTime struct {
	// History changes with each failover and data loss, which can undo a renewal.
	History  string                 `json:"history"`
	Sessions map[string]servedCount `json:"sessions"`
}

type servedCount struct {
	ExpiresAt int64         `json:"expires_at"` // in microseconds, as exact as every store keeps it
	Served    time.Duration `json:"served"`
}

// ParseServedTime reads the result of Text. Any other text counts nothing, which is safe.
func ParseServedTime(text string) *ServedTime {
	var t ServedTime
	if json.Unmarshal([]byte(text), &t) != nil {
		return &ServedTime{}
	}
	return &t
}

// Text returns the stored form.
func (t *ServedTime) Text() string {
	text, _ := json.Marshal(t) // strings and numbers cannot fail
	return string(text)
}

// Advance returns the counts of the sessions that have expired now. t is this replica's result of
// the sweep before, and it has served for elapsed since. stored may be of another replica, which
// has served at the same time.
func (t *ServedTime) Advance(elapsed time.Duration, stored *ServedTime, history string, expired map[string]time.Time) *ServedTime {
	next := &ServedTime{History: history, Sessions: make(map[string]servedCount, len(expired))}
	for id, expiresAt := range expired {
		served, _ := stored.lookUp(history, id, expiresAt)
		// The sweep that first sees an expiry counts nothing: the renewal may be a moment old.
		if before, seen := t.lookUp(history, id, expiresAt); seen {
			served = max(served, before+elapsed)
		}
		next.Sessions[id] = servedCount{ExpiresAt: expiresAt.UnixMicro(), Served: served}
	}
	return next
}

// SinceRenewal implements lease.ServedTime.
func (t *ServedTime) SinceRenewal(s lease.Session) time.Duration {
	served, _ := t.lookUp(t.History, s.ID, s.ExpiresAt)
	return served
}

func (t *ServedTime) lookUp(history, session string, expiresAt time.Time) (time.Duration, bool) {
	c, ok := t.Sessions[session]
	if !ok || t.History != history || c.ExpiresAt != expiresAt.UnixMicro() {
		return 0, false
	}
	return c.Served, true
}
