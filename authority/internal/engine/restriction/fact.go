package restriction

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Fact is the last known state of one thing that forbids. Exactly one field is set, and what it points to
// never changes. Files keep its JSON: only add fields.
type Fact struct {
	Node       *Node                    `json:"node,omitempty"`
	JoinToken  *JoinToken               `json:"join_token,omitempty"`
	Session    *Session                 `json:"session,omitempty"`
	Closure    *reservation.Reservation `json:"closure,omitempty"` // a freeze or a drain
	Ordinal    *Ordinal                 `json:"ordinal,omitempty"`
	Quarantine *Quarantine              `json:"quarantine,omitempty"`
	// Block is a lease that has ended uncleanly. It blocks its scope while it is unsettled. No node can
	// settle one without a Node.
	Block *lease.Lease `json:"block,omitempty"`
}

// Ordinal has the highest ordinals that have started and succeeded on a scope, with its last lowering.
type Ordinal struct {
	Scope scope.Scope        `json:"scope"`
	State lease.OrdinalState `json:"state"`
}

// Quarantine records that a scope was quarantined at an epoch. Its repair takes a higher epoch.
type Quarantine struct {
	Scope  scope.Scope `json:"scope"`
	Epoch  epoch.Epoch `json:"epoch"`
	Reason string      `json:"reason,omitempty"`
	Lifted bool        `json:"lifted,omitempty"` // every quarantine up to Epoch has ended
}

// Kind says which field of a Fact is set. A merge takes the kinds in this order: a block can raise the epoch
// by which a quarantine is compared.
type Kind uint8

// The kinds.
const (
	Invalid Kind = iota
	OfNode
	OfJoinToken
	OfSession
	OfClosure
	OfOrdinal
	OfQuarantine
	OfBlock
)

// key names what a fact is about.
type key struct {
	kind  Kind
	scope scope.Scope
	name  string
	epoch epoch.Epoch // after a restore, the id of a lease can be granted again
}

func (k key) compare(other key) int {
	return cmp.Or(
		cmp.Compare(k.kind, other.kind),
		k.scope.Compare(other.scope),
		cmp.Compare(k.name, other.name),
		cmp.Compare(k.epoch, other.epoch),
	)
}

func (f Fact) key() key {
	switch {
	case f.Node != nil && f.Node.Name != "":
		return key{kind: OfNode, name: store.NodeKey(f.Node.Name, f.Node.Tenants)}
	case f.JoinToken != nil:
		return newJoinTokenKey(f.JoinToken.Hash)
	case f.Session != nil && f.Session.ID != "":
		return key{kind: OfSession, name: f.Session.ID}
	case f.Closure != nil && f.Closure.Kind == reservation.Freeze:
		return key{kind: OfClosure, name: f.Closure.ID}
	case f.Closure != nil:
		drained, _ := scope.Parse(f.Closure.On)
		return newScopeKey(OfClosure, drained, f.Closure.ID, 0)
	case f.Ordinal != nil:
		return newScopeKey(OfOrdinal, f.Ordinal.Scope, "", 0)
	case f.Quarantine != nil:
		return newScopeKey(OfQuarantine, f.Quarantine.Scope, "", 0)
	case f.Block != nil:
		return newScopeKey(OfBlock, f.Block.Scope, f.Block.ID, f.Block.Epoch)
	}
	return key{}
}

func newScopeKey(kind Kind, s scope.Scope, name string, e epoch.Epoch) key {
	if s.IsZero() {
		return key{}
	}
	return key{kind: kind, scope: s, name: name, epoch: e}
}

// Kind returns Invalid for a fact that is damaged, or of a later release.
func (f Fact) Kind() Kind { return f.key().kind }

// Scope returns the scope that a merge has to lock. It is zero for a node, a session, a join token and a freeze.
func (f Fact) Scope() scope.Scope { return f.key().scope }

// IsInForce reports whether the fact stops something until it is undone. An ordinal and a session have no end
// to wait for, so they do not count.
func (f Fact) IsInForce() bool {
	switch {
	case f.Node != nil:
		return f.Node.State != store.NodeAdmitted
	case f.JoinToken != nil: // until it expires
		return true
	case f.Closure != nil:
		return f.Closure.State.Alive()
	case f.Quarantine != nil:
		return !f.Quarantine.Lifted
	case f.Block != nil:
		return f.Block.Unsettled
	}
	return false
}

// FromClosedScope returns the fact for a scope that is closed at another site. No node of this site knows
// what it was closed for. A block counts as one unknown outcome, so that no pattern reopens it with others.
func FromClosedScope(rec lease.Record, site string, now time.Time) Fact {
	reason := fmt.Sprintf("at site %s: %s", site, rec.Reason)
	if rec.State == lease.Quarantined {
		return Fact{Quarantine: &Quarantine{Scope: rec.Scope, Epoch: rec.Epoch, Reason: reason}}
	}
	now = now.UTC().Truncate(time.Microsecond)
	return Fact{Block: &lease.Lease{
		ID:         DeriveID(ulid.ULID{}, site, rec.Scope, rec.Epoch),
		Scope:      rec.Scope,
		Epoch:      rec.Epoch,
		Purpose:    lease.Work,
		State:      lease.Ended,
		Holder:     lease.Holder{Kind: lease.HolderRun, ID: "site-" + site},
		AcquiredAt: now,
		ClaimBy:    now,
		EndedAt:    now,
		EndReason:  lease.Moved,
		EndedBy:    lease.Authority,
		EndDetail:  reason,
		Unsettled:  true,
		Unknown:    1,
	}}
}

// Stored is what the database has about a fact, including rows that no transaction loads.
type Stored struct {
	Nodes       []store.Node             // with its name
	Closure     *reservation.Reservation // with its id, in any state
	Lease       *lease.Lease             // with its id, in any state
	Quarantined *epoch.Epoch             // the highest epoch of a line with one of QuarantineActions
}

// NeedsNewID reports whether the row with the id of f cannot take it: a freeze has expired because its
// extension was lost, or the id of a lease was granted again.
func (f Fact) NeedsNewID(s Stored) bool {
	switch {
	case f.Closure != nil && s.Closure != nil:
		wasExtended := f.Closure.ExpiresAt.After(s.Closure.ExpiresAt)
		return f.IsInForce() && s.Closure.State == reservation.Expired && wasExtended
	case f.Block != nil && s.Lease != nil:
		return f.Block.Node != "" && s.Lease.Epoch != f.Block.Epoch
	}
	return false
}

// WithNewID returns a closure or a block under an id that is the same on every replica. Any other fact
// stays as it is.
func (f Fact) WithNewID() Fact {
	switch {
	case f.Closure != nil:
		r := *f.Closure
		id, _ := ulid.Parse(r.ID)
		r.ID = DeriveID(id, r.ID, r.ExpiresAt.UnixMicro())
		return Fact{Closure: &r}
	case f.Block != nil:
		l := *f.Block
		id, _ := ulid.Parse(l.ID)
		l.ID = DeriveID(id, l.ID, l.Scope, l.Epoch)
		l.Node, l.Session = "", ""
		return Fact{Block: &l}
	}
	return f
}

// DeriveID returns an id with the time of another one, and a hash of the parts.
func DeriveID(id ulid.ULID, parts ...any) string {
	const timeBytes = 6
	sum := sha256.Sum256(fmt.Appendln(nil, parts...))
	copy(id[timeBytes:], sum[:])
	return id.String()
}
