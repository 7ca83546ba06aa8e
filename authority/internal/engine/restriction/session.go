package restriction

import (
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

// Session is a new session that a replica has written, at a registration or a grant. A failover can lose it with
// all its leases. Nobody would then know that the report of its node is missing.
type Session struct {
	ID          string        `json:"id"`
	Node        string        `json:"node"`
	Tenants     []string      `json:"tenants,omitempty"`
	TTL         time.Duration `json:"ttl"`
	Registered  time.Time     `json:"registered_at"`
	NothingLeft bool          `json:"nothing_left,omitempty"` // its node has closed it, and has nothing to report
}

// MaxSessionAge is the shortest retention that a configuration may set. An older session may be missing because
// it was deleted.
const MaxSessionAge = time.Hour

func (s *Set) findSession(id string) *Session {
	return s.history[OfSession][key{kind: OfSession, name: id}].Session
}

// appendSession appends a fact for a new session that the set does not have.
func (s *Set) appendSession(facts []Fact, row *lease.Session) []Fact {
	isNew := row.ExpiresAt.Sub(row.Registered) < MaxSessionAge
	if !isNew || s.findSession(row.ID) != nil {
		return facts
	}
	session := Session{ID: row.ID, Node: row.Node, Tenants: row.Tenants, TTL: row.TTL, Registered: row.Registered}
	return append(facts, Fact{Session: &session})
}

// appendNothingLeft appends the undoing of a session, if the set has that session.
func (s *Set) appendNothingLeft(facts []Fact, id string) []Fact {
	known := s.findSession(id)
	if known == nil || known.NothingLeft {
		return facts
	}
	closed := *known
	closed.NothingLeft = true
	return append(facts, Fact{Session: &closed})
}

// mergeSession stores a session that the database has lost. After a failover it counts as ended at the data loss,
// so the authority waits for the report of its node. After a restore the operator answers for such a node, and
// after the last report it is too late to wait. The row then only keeps a later data loss from waiting.
func (m Merger) mergeSession(s Session) lease.Change {
	loss := m.Facts.DataLoss
	_, isStored := m.Case.Sessions[s.ID]
	mayBeDeleted := m.Facts.Now.Sub(s.Registered) >= MaxSessionAge
	if loss == nil || isStored || mayBeDeleted || s.NothingLeft {
		return lease.Change{}
	}
	row := lease.Session{
		ID:         s.ID,
		Node:       s.Node,
		Tenants:    s.Tenants,
		TTL:        s.TTL,
		Registered: s.Registered,
		ExpiresAt:  s.Registered.Add(s.TTL),
		End:        lease.SessionReplaced,
		EndedAt:    loss.At,
	}
	isRestore := loss.NeedsOperator || !loss.EndedAt.IsZero()
	if isRestore || !loss.IsOpen() {
		row.EndedAt = loss.At.Add(-time.Second)
		return lease.Change{Sessions: []lease.Session{row}}
	}
	reason := fmt.Sprintf("the database had lost session %s, so the authority waits for the report of this node", s.ID)
	line := lease.Audit{At: m.Facts.Stamp(), Actor: lease.Authority, Action: auditaction.RestrictionRestored, Node: s.Node, Reason: reason}
	return lease.Change{Sessions: []lease.Session{row}, Audit: []lease.Audit{line}}
}
