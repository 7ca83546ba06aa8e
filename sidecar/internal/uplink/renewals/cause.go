package renewals

import (
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// localDelays is the time that this machine has cost the renewal that is due.
type localDelays struct {
	due    boottime.Instant
	paused time.Duration
}

// wasPaused reports whether pauses of the process have cost a third of the time since the renewal was due.
func (l localDelays) wasPaused(now boottime.Instant) bool {
	return l.paused >= max(now.Sub(l.due)/3, 1)
}

// likelyCause returns the cause of an uncertain period for which the node has named none.
func (l localDelays) likelyCause(now boottime.Instant) nodehealth.Cause {
	if l.wasPaused(now) {
		return nodehealth.StoodStill
	}
	return nodehealth.Unreachable
}

// causeOf returns the cause that a doubt of the node shows, or "" if it shows none.
func causeOf(doubt ownership.Reason) nodehealth.Cause {
	switch doubt {
	case ownership.ClockEvent:
		return nodehealth.ClockEvent
	case ownership.SlowDisk:
		return nodehealth.SlowDisk
	}
	return ""
}

// Woke says that the keeper runs at now, and had planned to run no later than planned. It returns
// the reason to give if the session is uncertain now.
func (m *Monitor) Woke(planned, now boottime.Instant) ownership.Reason {
	if m == nil {
		return ownership.NoReason
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if planned != 0 {
		m.lost.paused += max(now.Sub(planned), 0)
	}
	if m.lost.wasPaused(now) {
		return ownership.StoodStill
	}
	return ownership.NoReason
}
