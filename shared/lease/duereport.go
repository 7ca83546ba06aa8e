package lease

import "time"

// A lease can end a moment before its node reports on it: when the node returns after a reboot, or when it has
// applied a force release. Nobody knows until then whether the scope needs an operator, so requests go on
// waiting (DESIGN 5.9). No safety depends on this.

// markReportDue is the time until which the report on an ended lease is expected.
const markReportDue Mark = "report-due"

// rejoinTimeout is how long after the expiry of its session a node is expected that has waited for that.
const rejoinTimeout = 10 * time.Second

// expectReport notes until when the report on l is due. l has just ended without one, and s was its session.
func (f Facts) expectReport(p Policy, r Record, l *Lease, s Session) {
	isNodeThere := s.End == SessionReplaced || f.Alive(s)
	// A rebooted node gets a new session only when the former one has expired. Without a grace, its leases
	// end at that very time.
	mayRejoinNow := s.End == SessionOpen && s.Grace < rejoinTimeout
	switch {
	case p.OnUncleanEnd == CleanAfter: // requests wait for the reset anyway
	case isNodeThere:
		l.setTimeMark(markReportDue, f.Stamp().Add(reportsTimeout))
	case mayRejoinNow && r.Queued > 0:
		l.setTimeMark(markReportDue, f.Stamp().Add(rejoinTimeout))
	}
}

// FindDueReport returns the node whose report may yet reopen a blocked scope, and until when that is expected.
// The node is empty if no report is due, or if another lease keeps the scope blocked anyway.
func (f Facts) FindDueReport(r Record, unsettled []Lease) (node string, by time.Time) {
	if r.State != Blocked || r.Forgotten {
		return "", time.Time{}
	}
	for _, l := range unsettled {
		due := l.readTimeMark(markReportDue)
		isDue := !l.Accounted && f.isDeadlinePending(due, reportsTimeout+f.LockDelay)
		switch {
		case isDue && (node == "" || due.Before(by)):
			node, by = l.Node, due
		case !isDue && !l.IsReopenScheduled():
			return "", time.Time{}
		}
	}
	return node, by
}
