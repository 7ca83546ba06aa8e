package renewals

import (
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/nodehealth"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// localDelays is the time that this machine has cost the renewal that is due.
type localDelays struct {
	due          boottime.Instant
	paused       time.Duration
	longestWrite time.Duration
	writeBegan   boottime.Instant // zero: no write is in flight
	lastWrite    time.Duration
	writeFailed  bool
}

// reset begins to count for the renewal that is due next.
func (l *localDelays) reset(due boottime.Instant) {
	l.due, l.paused, l.longestWrite, l.writeFailed = due, 0, 0, false
}

// likelyCause blames this machine if it has cost a third of the time since the renewal was due. A
// pause of the process counts first, because it also makes writes and responses look slow.
func (l *localDelays) likelyCause(now boottime.Instant) nodehealth.Cause {
	share, write := max(now.Sub(l.due)/3, 1), l.longestWrite
	if l.writeBegan != 0 {
		write = max(write, now.Sub(l.writeBegan))
	}
	switch {
	case l.paused >= share:
		return nodehealth.StoodStill
	case write >= share, l.writeFailed:
		return nodehealth.SlowDisk
	}
	return nodehealth.Unreachable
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
	switch m.lost.likelyCause(now) {
	case nodehealth.StoodStill:
		return ownership.StoodStill
	case nodehealth.SlowDisk:
		return ownership.SlowDisk
	}
	return ownership.NoReason
}

// Writing says that a durable write begins. There is one at a time.
func (m *Monitor) Writing(now boottime.Instant) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lost.writeBegan = now
}

// Wrote says that it has ended.
func (m *Monitor) Wrote(err error, now boottime.Instant) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	l := &m.lost
	l.lastWrite, l.writeBegan = now.Sub(l.writeBegan), 0
	l.longestWrite = max(l.longestWrite, l.lastWrite)
	l.writeFailed = l.writeFailed || err != nil
}
