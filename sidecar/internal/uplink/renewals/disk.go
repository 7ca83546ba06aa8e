package renewals

import (
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/host/atomicfile"
)

// diskState is what the real writes of the sidecar show about its disk.
type diskState struct {
	hasNoSpace       bool
	hasJournalFailed bool
	// hangsAt is when the write in progress counts as hanging. It is zero between writes.
	hangsAt boottime.Instant
	// A bad write counts until these times, because the small write of a heartbeat can succeed
	// where that of a job does not.
	fullUntil, failingUntil boottime.Instant
	// wasFull and wasFailing are the results at the last heartbeat.
	wasFull, wasFailing bool
}

func (d diskState) isFull(now boottime.Instant) bool { return d.hasNoSpace || now.Before(d.fullUntil) }

func (d diskState) isHanging(now boottime.Instant) bool {
	return d.hangsAt != 0 && d.hangsAt.Before(now)
}

func (d diskState) isFailing(now boottime.Instant) bool {
	return d.hasJournalFailed || d.isHanging(now) || now.Before(d.failingUntil)
}

// noteDiskChange makes a report due if the disk differs from that at the last heartbeat.
func (m *Monitor) noteDiskChange(now boottime.Instant) {
	d := &m.disk
	if d.wasFull != d.isFull(now) || d.wasFailing != d.isFailing(now) {
		m.urgentChanges++
	}
	d.wasFull = d.isFull(now)
	d.wasFailing = d.isFailing(now)
}

func (m *Monitor) withDisk(use func(*diskState)) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	use(&m.disk)
}

// SetDiskFull says whether the disk of the data directory is full. The next heartbeat reports a change.
func (m *Monitor) SetDiskFull(isFull bool) {
	m.withDisk(func(d *diskState) { d.hasNoSpace = isFull })
}

// SetJournalFailed says whether the journal rejects writes for another reason than space.
func (m *Monitor) SetJournalFailed(hasFailed bool) {
	m.withDisk(func(d *diskState) { d.hasJournalFailed = hasFailed })
}

// Writing says that a write to the cache begins. There is one at a time.
func (m *Monitor) Writing(now boottime.Instant) {
	m.withDisk(func(d *diskState) { d.hangsAt = now.Add(m.cfg.Budget.UncertainAfter) })
}

// Wrote takes the result of that write.
func (m *Monitor) Wrote(err error, now boottime.Instant) {
	m.withDisk(func(d *diskState) {
		d.hangsAt = 0
		if atomicfile.NoSpace(err) {
			d.fullUntil = now.Add(m.cfg.Budget.TTL)
		} else if err != nil {
			d.failingUntil = now.Add(m.cfg.Budget.TTL)
		}
	})
}

// IsDiskFailing reports whether writes hang, or fail for another reason than space.
func (m *Monitor) IsDiskFailing(now boottime.Instant) (isFailing bool) {
	m.withDisk(func(d *diskState) { isFailing = d.isFailing(now) })
	return isFailing
}
