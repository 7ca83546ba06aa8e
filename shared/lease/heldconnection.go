package lease

import (
	"time"

	"github.com/forgeyard/concurrency/shared/rules/domain"
)

// Under the policy clean, a node that is cut off keeps its connections open until its grace is over (DESIGN 4.9).
// These rules keep the reset from beginning before that.

// EndDelay returns how long l, a lease of s, stays after s has expired, unless its node ends it.
func (f Facts) EndDelay(p Policy, l Lease, s Session) time.Duration {
	return max(f.scopeLockDelay(p), s.LockDelay) + p.heldConnectionTime(l, s)
}

// heldConnectionTime returns how long a connection under l can outlast the expiry of s. It is zero if no reset
// has to wait for that.
func (p Policy) heldConnectionTime(l Lease, s Session) time.Duration {
	isUsedByJob := l.Purpose == Work && l.State != Granted && !l.IsShared()
	mayRun := s.End != SessionClosed // a new session may be that of a copy of the node
	isResetNext := p.OnUncleanEnd == CleanAfter && l.EndReason != ForcedUnreconciled
	if isUsedByJob && mayRun && isResetNext {
		return s.LongestGrace()
	}
	return 0
}

// checkNoUnrecordedConnection refuses a reset by the session s while a holder without a record may keep a
// connection open. The grace of that holder is unknown too. It counts as that of s, and at least as the default.
func (f Facts) checkNoUnrecordedConnection(p Policy, r Record, s Session) *Answer {
	if p.OnUncleanEnd != CleanAfter {
		return nil
	}
	s.Grace = max(s.Grace, DefaultGrace)
	delay := f.scopeLockDelay(p) + s.LongestGrace()
	left := max(f.connectionTimeAfterDataLoss(r, delay), f.connectionTimeAfterTakeover(r, delay))
	if left == 0 {
		return nil
	}
	detail := "the reset waits, because a node that has not reported may keep a connection open for " + left.Round(time.Second).String()
	return &Answer{Code: Rejected, Reason: ScopeBlocked, Epoch: r.Epoch, Detail: detail}
}

func (f Facts) connectionTimeAfterDataLoss(r Record, delay time.Duration) time.Duration {
	if !f.DataLoss.Awaits(r.Scope.Tenant()) {
		return 0
	}
	return f.dataLossWaitLeft(0, delay)
}

func (f Facts) connectionTimeAfterTakeover(r Record, delay time.Duration) time.Duration {
	d := f.domainOf(r.Scope)
	if d == nil || d.Last.Action != domain.TakenOver {
		return 0
	}
	var left time.Duration
	longest := f.MaxTTL + delay
	if end := d.Last.At.Add(longest); f.isDeadlinePending(end, longest) {
		left = end.Sub(f.Now)
	}
	if !f.Pause.ClockTrusted {
		left = max(left, f.expiryPauseLeft(f.MaxTTL, delay))
	}
	return left
}
