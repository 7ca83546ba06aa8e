package lease

import "time"

const (
	// reconnectTime is how long a node may take to find a replica that has just started.
	reconnectTime = 15 * time.Second
	// maxRestartTime is the longest silence that a restart of the authority excuses.
	maxRestartTime = 10 * time.Minute
)

// IsReconnecting reports whether the node of s has had no time yet to renew at a replica that started at startedAt.
// Until then, it may have had nobody to renew with.
func (s Session) IsReconnecting(startedAt, now time.Time) bool {
	isOpen := s.ID != "" && s.End == SessionOpen
	silence := startedAt.Sub(s.ExpiresAt.Add(-s.TTL))
	isExcused := 0 < silence && silence <= maxRestartTime
	return isOpen && isExcused && now.Sub(startedAt) < min(s.TTL, reconnectTime)
}

// AppearsAlive reports whether views show the node of s as alive, and not as silent. Decisions use Alive.
func (f Facts) AppearsAlive(s Session) bool {
	return f.Alive(s) || s.IsReconnecting(f.Pause.ReplicaStartedAt, f.Now)
}
