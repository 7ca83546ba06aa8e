package lease

import "time"

// ServedTime knows for how long replicas have served while a session was not renewed (DESIGN 4.2).
type ServedTime interface {
	// SinceRenewal is never more than the time since the last renewal of s.
	SinceRenewal(s Session) time.Duration
}

// isSessionPauseOver is isExpiryPauseOver for the expiry of s itself. The time that other replicas
// and earlier processes have served counts too, but not toward the wait after a data loss.
func (f Facts) isSessionPauseOver(s Session, lockDelay time.Duration) bool {
	if f.Pause.Served != nil {
		f.Pause.Elapsed = max(f.Pause.Elapsed, f.Pause.Served.SinceRenewal(s))
	}
	return f.isExpiryPauseOver(s.TTL, lockDelay)
}
