package lease

import (
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

// RegisterRequest opens or resumes the session of a node. Session is a fresh ULID, which a new session gets as its
// id. Resume is the id of the former session, or empty. Grace counts up to MaxGrace.
type RegisterRequest struct {
	Session     string
	Node        string
	Tenants     []string
	Nonce       string
	BootID      string
	LockFile    LockFile
	TTL         time.Duration
	Resume      string
	ResumeNonce string
	Grace       time.Duration `json:",omitempty"`
}

// SameNode reports whether two nodes of one name, with these tenants, are the same node. A name is
// unique within a tenant, so they are the same if they share a tenant. An empty list matches every
// node of that name.
func SameNode(tenants, others []string) bool {
	if len(tenants) == 0 || len(others) == 0 {
		return true
	}
	return slices.ContainsFunc(tenants, func(t string) bool { return slices.Contains(others, t) })
}

// Register gives a node its session. open is the node's session that has not
// ended, or nil.
//
// Until the former session is silent, it can only be resumed. For that, a process must prove that the
// former one is dead: it runs in the same boot, and has locked the same file. Any other process gets Wait,
// so that a cloned data directory or a second instance takes nothing over (DESIGN 3, Session 8;
// FC-06, FC-99). Within its grace, an expired session can be resumed too.
//
// A retry of the request that opened or resumed the session gets the same response. So does a retry by
// the next process on that node, because the one that asked may have died before it got the response.
func Register(f Facts, open *Session, r RegisterRequest) (Change, Answer) {
	if open == nil {
		s := f.newSession(r)
		return Change{Sessions: []Session{s}}, f.sessionAnswer(Registered, s)
	}
	s := *open
	isRetry := s.Nonce == r.Nonce && r.matchesBootLockAndTTL(s)
	if isRetry {
		var ch Change
		if s.LockDelay < f.LockDelay {
			s.LockDelay = f.LockDelay
			ch.Sessions = []Session{s}
		}
		return ch, f.sessionAnswer(Resumed, s)
	}
	if f.isWithinGrace(s) && r.provesPredecessorDead(s) {
		return f.resumeSession(s, r)
	}
	if f.isSessionSilent(s, f.LockDelay) {
		s.End, s.EndedAt = SessionReplaced, f.Now
		fresh := f.newSession(r)
		reason := "session " + s.ID + " by " + fresh.ID
		line := Audit{At: f.Stamp(), Actor: "node " + s.Node, Action: auditaction.SessionReplaced, Node: s.Node, Reason: reason}
		return Change{Sessions: []Session{s, fresh}, Audit: []Audit{line}}, f.sessionAnswer(Registered, fresh)
	}
	if r.provesPredecessorDead(s) {
		return f.resumeSession(s, r)
	}
	return Change{}, f.nodeConflictAnswer(s, r)
}

func (f Facts) resumeSession(s Session, r RegisterRequest) (Change, Answer) {
	s.Nonce = r.Nonce
	s.Applied = SetVersion{}
	s.LockDelay = f.sessionLockDelay(s)
	s.Grace = r.boundedGrace()
	return Change{Sessions: []Session{s}}, f.sessionAnswer(Resumed, s)
}

// sessionAnswer is the response to a request that has opened or resumed s.
func (f Facts) sessionAnswer(code Code, s Session) Answer {
	return Answer{Code: code, Session: &s, Version: s.Version(f.Generation), Remaining: f.Remaining(s)}
}

// provesPredecessorDead reports whether r comes from a process that can only run because the
// one behind s is dead: it knows the nonce, runs in the same boot and has the
// flock of the same file. Without a boot id or a lock file, a node can prove nothing.
func (r RegisterRequest) provesPredecessorDead(s Session) bool {
	knowsSession := r.Resume == s.ID && r.ResumeNonce == s.Nonce
	hasBootAndLock := r.BootID != "" && r.LockFile != LockFile{}
	return knowsSession && hasBootAndLock && r.matchesBootLockAndTTL(s)
}

func (r RegisterRequest) matchesBootLockAndTTL(s Session) bool {
	return r.TTL == s.TTL &&
		r.BootID == s.BootID &&
		r.LockFile == s.LockFile
}

func (f Facts) newSession(r RegisterRequest) Session {
	return Session{
		ID:         r.Session,
		Node:       r.Node,
		Tenants:    r.Tenants,
		Nonce:      r.Nonce,
		BootID:     r.BootID,
		LockFile:   r.LockFile,
		TTL:        r.TTL,
		LockDelay:  f.LockDelay,
		Registered: f.Now,
		ExpiresAt:  f.Now.Add(r.TTL),
		SetVersion: 1,
		Grace:      r.boundedGrace(),
	}
}

func (f Facts) nodeConflictAnswer(s Session, r RegisterRequest) Answer {
	delay := f.sessionLockDelay(s)
	left := min(s.ExpiresAt.Add(delay).Sub(f.Now), f.maxDeadlineAhead(s)+delay)
	return Answer{
		Code:       Wait,
		Reason:     NodeConflict,
		RetryAfter: max(left, f.expiryPauseLeft(s.TTL, delay), 0),
		Detail: fmt.Sprintf("another process has the session of node %s (%s); wait until that session expires",
			s.Node, r.describeDifference(s)),
	}
}

// describeDifference says how the process of s differs from the caller. Containers of one machine, and
// machines that were cloned while they ran, have the same boot id.
func (r RegisterRequest) describeDifference(s Session) string {
	switch {
	case r.BootID != s.BootID:
		return fmt.Sprintf("on another machine, or before a reboot: boot %s, this is boot %s", s.BootID, r.BootID)
	case r.LockFile != s.LockFile:
		return fmt.Sprintf("on this machine or a clone of it, with another data directory: "+
			"its lock file is inode %d of device %d, this one is inode %d of device %d",
			s.LockFile.Inode, s.LockFile.Device, r.LockFile.Inode, r.LockFile.Device)
	case r.TTL != s.TTL:
		return fmt.Sprintf("with this data directory and a session ttl of %s, this one has %s", s.TTL, r.TTL)
	}
	return "with this data directory, on a clone of this machine or before the directory or the authority was restored"
}

// Beat is one heartbeat: it renews the session row and reports what the sidecar
// has applied.
type Beat struct {
	Session string
	Nonce   string
	Applied SetVersion

	// AcceptsProvisional says that the sidecar knows the response Provisional.
	AcceptsProvisional bool
	// NotBefore makes a store with an earlier time skip the heartbeat, because its clock was set back.
	NotBefore time.Time
}

// Heartbeat renews s for another ttl, unless somebody has ended it or another process has resumed it.
//
// It renews an expired session too, but brings back no lease that has ended meanwhile. Each such end has raised the
// set version in the response, and the sidecar trusts the renewal only when it has applied that set (FC-02, FC-03).
//
// An Applied that is ahead of the row is ignored. Stores run this rule in one statement, and the conformance
// suite compares them with it.
func Heartbeat(f Facts, s Session, b Beat) (Session, Answer) {
	switch {
	case s.End != SessionOpen:
		return s, s.endedAnswer()
	case s.Nonce != b.Nonce:
		return s, s.resumedAnswer()
	}
	s.ExpiresAt = f.Now.Add(s.TTL)
	isAheadOfStore := s.Version(f.Generation).Before(b.Applied)
	if !isAheadOfStore && s.Applied.Before(b.Applied) {
		s.Applied = b.Applied
	}
	return s, Answer{Code: Renewed, Version: s.Version(f.Generation), Remaining: s.TTL}
}

// Outdate ends a session whose process has applied a set that the store never had. The process then
// registers anew, and its leases end by their time.
func Outdate(f Facts, s Session, nonce string) (Change, Answer) {
	if s.ID == "" || s.End != SessionOpen || s.Nonce != nonce {
		return Change{}, Answer{Code: AlreadyEnded}
	}
	s.End, s.EndedAt = SessionReplaced, f.Now
	reason := "session " + s.ID + " is from data that the database has lost"
	line := Audit{At: f.Stamp(), Actor: Authority, Action: auditaction.SessionReplaced, Node: s.Node, Reason: reason}
	return Change{Sessions: []Session{s}, Audit: []Audit{line}}, Answer{Code: Done}
}

// Close ends a session at the request of its own process. That process has closed its gates and cut its
// connections before, so the session is silent at once. The process must never register with the same nonce
// again, because a Close that is still on its way would end what it holds by then.
func Close(f Facts, s Session, nonce string) (Change, Answer) {
	switch {
	case s.End != SessionOpen:
		return Change{}, Answer{Code: AlreadyEnded, Detail: string(s.End)}
	case s.Nonce != nonce:
		return Change{}, s.resumedAnswer()
	}
	s.End, s.EndedAt = SessionClosed, f.Now
	return Change{Sessions: []Session{s}}, Answer{Code: Done}
}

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
// No heartbeat renews the session from now on. Settle makes its leases drain, and they end when its
// process must have stopped by itself. Nobody is granted their scopes earlier, because that process
// may not know of the revocation (DESIGN 3, Session 7). RetryAfter says when they end.
func Revoke(f Facts, open *Session, r RevokeRequest) (Change, Answer) {
	if open == nil {
		return Change{}, Answer{Code: AlreadyEnded, Detail: "node " + r.Node + " has no session"}
	}
	s := *open
	lockDelay := f.sessionLockDelay(s)
	left := max(f.Remaining(s)+lockDelay, f.expiryPauseLeft(s.TTL, lockDelay))
	s.End, s.EndedAt = SessionRevoked, f.Now
	s.SetVersion++ // No set that it has applied is current any more.
	reason := joinDetail("session "+s.ID, r.Reason)
	line := Audit{At: f.Stamp(), Actor: r.Actor, Action: auditaction.SessionRevoked, Node: s.Node, Reason: reason}
	return Change{Sessions: []Session{s}, Audit: []Audit{line}}, Answer{Code: Done, Session: &s, RetryAfter: left}
}

// endLeaseOfRevokedSession ends a live lease of a revoked session. While its process may still act, the
// lease only begins to drain.
func (f Facts) endLeaseOfRevokedSession(p Policy, c Case, l Lease, s Session) Change {
	const detail = "its node was revoked"
	if f.isSessionSilent(s, f.EndDelay(p, l, s)) {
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

// resumedAnswer is the refusal for a process whose session another one has resumed.
func (s Session) resumedAnswer() Answer {
	return newRejection(WrongNonce, "another process of node "+s.Node+" resumed session "+s.ID)
}
