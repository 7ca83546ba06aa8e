package lease

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

// LowerOrdinalRequest is the decision of an operator that the highest successful ordinal of a
// scope was a mistake. From must be the ordinal that the operator saw.
type LowerOrdinalRequest struct {
	From, To uint64 // To < From; 0: none has succeeded
	Actor    string
	Reason   string
}

// LowerOrdinal lowers the highest successful ordinal of a scope, so that runs with smaller
// ordinals are accepted again (FC-38). A holder keeps the scope, and its ordinal counts
// when it succeeds. A From that is not the present ordinal is refused; a retry answers
// AlreadyEnded.
func LowerOrdinal(f Facts, c Case, r LowerOrdinalRequest) (Change, Answer) {
	if r.To >= r.From {
		return Change{}, newRejection(InvalidRequest, fmt.Sprintf("to %d: must be below %d, the ordinal to take back", r.To, r.From))
	}
	rec := c.Scope
	if refused := f.CheckOwnedHere(rec.Scope); refused != nil {
		return Change{}, *refused
	}
	if rec.Ordinal == r.To {
		return Change{}, Answer{Code: AlreadyEnded, Detail: fmt.Sprintf("the highest ordinal is %d already", r.To), Epoch: rec.Epoch}
	}
	if rec.Ordinal != r.From {
		detail := fmt.Sprintf("from %d: the highest ordinal that has succeeded is %d", r.From, rec.Ordinal)
		return Change{}, newRejection(WrongOrdinal, detail)
	}
	next, err := epoch.Next(rec.Epoch, f.GenerationOf(rec.Scope)) // also above the grants of other sites, and lost ones
	if err != nil {
		return Change{}, newRejection(EpochExhausted, err.Error())
	}
	rec = rec.WithOrdinalState(c.loweredState(r.To, next-1))
	reason := fmt.Sprintf("from %d to %d: %s", r.From, r.To, r.Reason)
	line := f.newAuditLine(r.Actor, auditaction.OrdinalLowered, Lease{Scope: rec.Scope, Epoch: rec.Epoch}, reason)
	detail := fmt.Sprintf("requests with an ordinal below %d are outdated", r.To)
	if r.To == 0 {
		detail = "no ordinal is outdated"
	}
	if doubt := f.describeOwnershipDoubt(rec.Scope.String()); doubt != "" {
		detail = joinDetail(detail, "it may not hold at other sites, so check there too: "+doubt)
	}
	return Change{Scope: &rec, Audit: []Audit{line}}, Answer{Code: Done, Detail: detail, Epoch: rec.Epoch}
}

// SettleAndLowerOrdinal is LowerOrdinal after Settle. A lease that has expired is no holder, so the lowering
// also takes back a success that its node reports later.
func (f Facts) SettleAndLowerOrdinal(p Policy, c Case, r LowerOrdinalRequest) (Change, Answer) {
	settled := f.Settle(p, c)
	lowered, a := LowerOrdinal(f, c.Apply(settled), r)
	return settled.merge(lowered), a
}

// isOutdated reports whether a request with a higher ordinal has succeeded on the scope (FC-38).
func (r AcquireRequest) isOutdated(rec Record) bool { return r.Ordinal != 0 && r.Ordinal < rec.Ordinal }

// auditRollback returns the line for a grant to an outdated request, which only a rollback gets.
func (f Facts) auditRollback(r AcquireRequest, rec Record, l Lease) []Audit {
	if !r.isOutdated(rec) {
		return nil
	}
	reason := fmt.Sprintf("rollback to ordinal %d after %d had succeeded", r.Ordinal, rec.Ordinal)
	return []Audit{f.newAuditLine(l.Holder.String(), auditaction.OrdinalPassed, l, reason)}
}

// auditRecordedOrdinal returns the line for a success of l that no release has recorded. before is the
// record without that success.
func (f Facts) auditRecordedOrdinal(by string, before Record, l Lease) []Audit {
	reason := fmt.Sprintf("ordinal %d has succeeded; the highest known was %d", l.Ordinal, before.Ordinal)
	return []Audit{f.newAuditLine(by, auditaction.OrdinalRecorded, l, reason)}
}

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
