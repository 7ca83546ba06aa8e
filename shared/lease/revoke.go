package lease

import "fmt"

// NodeRevoked is the reason of every refusal to a node that may not act any
// more.
const NodeRevoked Reason = "node-revoked"

// RevokeRequest is an operator's decision that a node may not act any more.
type RevokeRequest struct {
	Node    string
	Actor   string
	Reason  string
	Tenants []string // of the node
}

// Revoke ends the session of a node that may not act any more. open is its
// session that has not ended, or nil.
//
// No heartbeat moves the session's end from here on, so that its leases, which
// Settle makes drain, end at a known time: when its process must
// have stopped by itself. They are given to nobody earlier, since that process
// may not have heard of it (DESIGN 3, Session 7). RetryAfter says when.
func Revoke(f Facts, open *Session, r RevokeRequest) (Change, Answer) {
	if open == nil {
		return Change{}, Answer{Code: AlreadyEnded, Detail: "node " + r.Node + " has no session"}
	}
	s := *open
	left := max(f.Remaining(s)+f.sessionLockDelay(s), f.expiryPauseLeft(s.TTL, f.sessionLockDelay(s)))
	s.End, s.EndedAt = SessionRevoked, f.Now
	s.SetVersion++ // no set that it has applied is current any more
	line := Audit{At: f.Stamp(), Actor: r.Actor, Action: "session-revoked", Node: s.Node, Reason: joinDetail("session "+s.ID, r.Reason)}
	return Change{Sessions: []Session{s}, Audit: []Audit{line}}, Answer{Code: Done, Session: &s, RetryAfter: left}
}

// endLeaseOfRevokedSession ends a live lease of a revoked session: early while its process may
// still act, else at once.
func (f Facts) endLeaseOfRevokedSession(p Policy, c Case, l Lease, s Session) Change {
	const detail = "its node was revoked"
	if f.isSessionSilent(s, f.scopeLockDelay(p)) {
		return f.endLease(p, c, l, s, Revoked, endDetails{by: Authority, detail: detail})
	}
	return f.startDrain(l, s, Revoked, Authority, detail)
}

// endedAnswer is the refusal for a session that has ended.
func (s Session) endedAnswer() Answer {
	reason := SessionEnded
	if s.End == SessionRevoked {
		reason = NodeRevoked
	}
	return newRejection(reason, fmt.Sprintf("session %s was %s", s.ID, s.End))
}
