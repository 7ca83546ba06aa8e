package restriction

import (
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// Session is the last session that a replica has given to a node. A failover can lose it with all its leases.
// Nobody would then know that the report of this node is missing.
type Session struct {
	ID         string        `json:"id"`
	Node       string        `json:"node"`
	Tenants    []string      `json:"tenants,omitempty"`
	TTL        time.Duration `json:"ttl"`
	Registered time.Time     `json:"registered_at"`
}

// MaxSessionAge is the shortest retention of an ended session. An older one may be missing because it was deleted.
const MaxSessionAge = time.Hour

func newSessionKey(node string, tenants []string) key {
	return key{kind: OfSession, name: store.NodeKey(node, tenants)}
}

// appendSession appends a fact if the set has no session of that node, or another one.
func (s *Set) appendSession(facts []Fact, row lease.Session) []Fact {
	known := s.findEntry(newSessionKey(row.Node, row.Tenants)).Session
	if known != nil && known.ID == row.ID {
		return facts
	}
	session := Session{ID: row.ID, Node: row.Node, Tenants: row.Tenants, TTL: row.TTL, Registered: row.Registered}
	return append(facts, Fact{Session: &session})
}

// mergeSession stores a session that a failover has lost. It counts as ended at the data loss, so the authority
// waits for the report of its node. After a restore, the operator answers for such nodes.
func (m Merger) mergeSession(s Session) lease.Change {
	loss := m.Facts.DataLoss
	if !loss.IsOpen() {
		return lease.Change{}
	}
	_, isStored := m.Case.Sessions[s.ID]
	isRestore := loss.NeedsOperator || !loss.EndedAt.IsZero()
	mayBeDeleted := m.Facts.Now.Sub(s.Registered) >= MaxSessionAge
	if isStored || isRestore || mayBeDeleted {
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
	reason := fmt.Sprintf("the database had lost session %s, so the authority waits for the report of this node", s.ID)
	line := lease.Audit{At: m.Facts.Stamp(), Actor: lease.Authority, Action: ActionRestored, Node: s.Node, Reason: reason}
	return lease.Change{Sessions: []lease.Session{row}, Audit: []lease.Audit{line}}
}
