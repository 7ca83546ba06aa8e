package lease

import (
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

// markMayCleanUp says that the holder of a superseded lease may start effects until it releases.
const markMayCleanUp Mark = "may-clean-up"

// MayCleanUp reports whether the holder of a superseded lease may still start effects. That is as safe as
// before, because nobody is granted until the lease has ended.
func (l Lease) MayCleanUp() bool { return l.hasMark(markMayCleanUp) }

// Supersede asks the holder of l to stop for a newer request (DESIGN 3, Group
// modes). Nobody is granted by this: the holder starts no new effect unless the
// policy lets it clean up. It settles and releases, and its receipt is the confirmation (FC-37).
// After the policy's supersede timeout the lease is ended early, like any other. A grant that
// nothing runs under ends at once, and so does a keep. The mark is final.
func (f Facts) Supersede(p Policy, c Case, l Lease, by string) Change {
	s := c.Sessions[l.Session]
	switch {
	case l.State == Granted, l.IsKeep():
		return f.endLease(p, c, l, s, Superseded, endDetails{by: Authority, detail: "by " + HolderOf(by).String(), clean: true})
	case l.State == Ended || l.IsEnding() || l.SupersededBy != "":
		return Change{}
	case l.IsDelegation(): // A delegation is recalled instead.
		return Change{}
	}
	l.SupersededBy = by
	l.SupersedeUntil = f.Now.Add(p.SupersedeTimeout)
	if p.SupersedeCleanup {
		l.setMark(markMayCleanUp, "")
	}
	s.SetVersion++
	return Change{
		Leases:   []Lease{l},
		Sessions: []Session{s},
		Audit:    []Audit{f.newAuditLine(Authority, auditaction.LeaseSuperseded, l, "by "+HolderOf(by).String())},
	}
}

// hasSupersedeTimedOut reports whether a marked holder has had its time to stop. A clock that was stepped
// back gives it no more time.
func (f Facts) hasSupersedeTimedOut(p Policy, l Lease, s Session) bool {
	if l.SupersededBy == "" {
		return false
	}
	return f.isExpiryPauseOver(s.TTL, 0) && !f.isDeadlinePending(l.SupersedeUntil, p.SupersedeTimeout+f.LockDelay)
}
