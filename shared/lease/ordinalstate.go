package lease

import (
	"cmp"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/epoch"
)

// Lowering records that an operator has lowered the ordinal of a scope. The zero value says that none has.
type Lowering struct {
	// Successes up to Epoch are taken back. Every later grant has a higher epoch.
	Epoch epoch.Epoch `json:"epoch"`
	// Count orders the lowerings that have no grant between them.
	Count int `json:"count"`
	// Held has the epochs of the leases with an ordinal that had not ended, separated by spaces. Their
	// successes count. It is a text because a Record must stay comparable.
	Held string `json:"held,omitempty"`
}

// TakesBack reports whether the success of the lease with an epoch no longer counts.
func (l Lowering) TakesBack(e epoch.Epoch) bool {
	if l == (Lowering{}) || e > l.Epoch {
		return false
	}
	isExempt := slices.Contains(strings.Fields(l.Held), e.String())
	return !isExempt
}

// Compare orders two lowerings of one scope by their time.
func (l Lowering) Compare(other Lowering) int {
	return cmp.Or(cmp.Compare(l.Epoch, other.Epoch), cmp.Compare(l.Count, other.Count))
}

// withHolder returns l with the success of a lease exempted.
func (l Lowering) withHolder(held Lease) Lowering {
	if held.Ordinal != 0 && l.TakesBack(held.Epoch) {
		l.Held = strings.TrimSpace(l.Held + " " + held.Epoch.String())
	}
	return l
}

// OrdinalState is what one history knows of the ordinal of a scope.
type OrdinalState struct {
	Ordinal  uint64      `json:"ordinal,omitempty"`
	Epoch    epoch.Epoch `json:"epoch,omitempty"` // of the last success; after a lowering, the last one that it takes back
	Lowering Lowering    `json:"lowering,omitzero"`
}

// Merge combines two histories, in any order. The result has the later lowering, and the highest ordinal
// that this lowering does not take back. A history that has had a success since then keeps its ordinal.
func (s OrdinalState) Merge(other OrdinalState) OrdinalState {
	if s.Lowering.Compare(other.Lowering) < 0 {
		s, other = other, s
	}
	lacksLowering := s.Lowering.Compare(other.Lowering) != 0
	if lacksLowering && s.Lowering.TakesBack(other.Epoch) {
		return s
	}
	return s.withSuccess(other.Ordinal, other.Epoch)
}

// withSuccess returns s after an ordinal has succeeded under an epoch.
func (s OrdinalState) withSuccess(ordinal uint64, e epoch.Epoch) OrdinalState {
	if ordinal != 0 {
		s.Ordinal = max(s.Ordinal, ordinal)
		s.Epoch = max(s.Epoch, e)
	}
	return s
}

// OrdinalState returns the ordinal of the scope with its origin. If the epoch of the success is unknown, it
// assumes the latest possible one.
func (r Record) OrdinalState() OrdinalState {
	s := OrdinalState{Ordinal: r.Ordinal, Epoch: r.OrdinalEpoch, Lowering: r.Lowering}
	if s.Epoch == 0 && s.Ordinal != 0 {
		s.Epoch = r.Epoch
	}
	return s
}

// WithOrdinalState returns the record with another ordinal.
func (r Record) WithOrdinalState(s OrdinalState) Record {
	r.Ordinal = s.Ordinal
	r.OrdinalEpoch = s.Epoch
	r.Lowering = s.Lowering
	return r
}

// recordSuccess returns the change for an ordinal that has succeeded under an epoch.
func (r Record) recordSuccess(ordinal uint64, e epoch.Epoch) Change {
	before := r.OrdinalState()
	after := before.withSuccess(ordinal, e)
	if after == before {
		return Change{}
	}
	return Change{Scope: new(r.WithOrdinalState(after))}
}

// loweredState returns the state in which an ordinal replaces the successes up to an epoch, except those
// of the present holders.
func (c Case) loweredState(ordinal uint64, upTo epoch.Epoch) OrdinalState {
	lowering := Lowering{Epoch: upTo, Count: c.Scope.Lowering.Count + 1}
	for _, l := range c.Leases {
		lowering = lowering.withHolder(l)
	}
	// With the epoch of a holder, a merge would take the lowered ordinal for a success of that holder.
	at := upTo
	for at > 0 && !lowering.TakesBack(at) {
		at--
	}
	return OrdinalState{Ordinal: ordinal, Epoch: at, Lowering: lowering}
}
