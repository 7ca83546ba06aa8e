package restriction

import (
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

// JoinToken limits how often a join token can still be used. Nothing undoes a use or a revocation, so the
// stricter of two such facts is the later one, and it is safe to merge one at any time.
type JoinToken struct {
	Hash      [32]byte  `json:"hash"`
	UsesLeft  int       `json:"uses_left"`
	Revoked   bool      `json:"revoked,omitempty"`
	ExpiresAt time.Time `json:"expires_at"`
}

// NewJoinToken returns the limit in a row.
func NewJoinToken(row store.JoinToken) JoinToken {
	return JoinToken{Hash: row.Hash, UsesLeft: row.UsesLeft, ExpiresAt: row.ExpiresAt}
}

// Revoke returns the fact that the token is revoked.
func (t JoinToken) Revoke() JoinToken {
	t.UsesLeft, t.Revoked = 0, true
	return t
}

func (t JoinToken) isStricterThan(other JoinToken) bool {
	return !other.Revoked && (t.Revoked || t.UsesLeft < other.UsesLeft)
}

// NewAuditLine returns the line for a merge that has changed the row.
func (t JoinToken) NewAuditLine() lease.Audit {
	state := fmt.Sprintf("has %d uses left", t.UsesLeft)
	if t.Revoked {
		state = "was revoked"
	}
	reason := fmt.Sprintf("join token %s %s", store.JoinToken{Hash: t.Hash}.Fingerprint(), state)
	return lease.Audit{Actor: lease.Authority, Action: auditaction.RestrictionRestored, Reason: reason}
}

func newJoinTokenKey(hash [32]byte) key { return key{kind: OfJoinToken, name: string(hash[:])} }

// FindJoinToken returns nil for a token that the set does not know.
func (s *Set) FindJoinToken(hash [32]byte) *JoinToken {
	return s.inForce[newJoinTokenKey(hash)].JoinToken
}

func (s *Set) isJoinTokenNew(t JoinToken) bool {
	known := s.FindJoinToken(t.Hash)
	return known == nil || t.isStricterThan(*known)
}

// ListLostJoinTokens returns the facts that are stricter than their rows.
func (s *Set) ListLostJoinTokens(stored []store.JoinToken) (lost []JoinToken) {
	for _, row := range stored {
		if known := s.FindJoinToken(row.Hash); known != nil && known.isStricterThan(NewJoinToken(row)) {
			lost = append(lost, *known)
		}
	}
	return lost
}

// InferJoinTokens returns what the list of all stored tokens shows of those that have not expired. A
// revocation deletes the row, so a known token without one counts as revoked.
func (s *Set) InferJoinTokens(stored []store.JoinToken, now time.Time) (tokens []JoinToken) {
	hasRow := map[[32]byte]bool{}
	for _, row := range stored {
		hasRow[row.Hash] = true
		if row.ExpiresAt.After(now) {
			tokens = append(tokens, NewJoinToken(row))
		}
	}
	for _, e := range s.inForce {
		if t := e.JoinToken; t != nil && !hasRow[t.Hash] && t.ExpiresAt.After(now) {
			tokens = append(tokens, t.Revoke())
		}
	}
	return tokens
}
