package lease

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

// LowerOrdinalRequest is the decision of an operator that the highest ordinal of a scope was a mistake.
// From must be the ordinal that the operator saw: the highest that has succeeded, or that has started.
type LowerOrdinalRequest struct {
	From, To uint64 // To < From; 0: no ordinal is outdated
	Actor    string
	Reason   string
}

// LowerOrdinal lets runs with smaller ordinals pass again (FC-38). It takes back every grant so far, and lowers
// the highest success if that is above To. A holder keeps the scope, and its ordinal counts when it succeeds.
// A From that the scope does not have is refused; a retry answers AlreadyEnded.
func LowerOrdinal(f Facts, c Case, r LowerOrdinalRequest) (Change, Answer) {
	if r.To >= r.From {
		return Change{}, newRejection(InvalidRequest, fmt.Sprintf("to %d: must be below %d, the ordinal to take back", r.To, r.From))
	}
	rec := c.Scope
	if refused := f.CheckOwnedHere(rec.Scope); refused != nil {
		return Change{}, *refused
	}
	if refused := r.checkFrom(rec); refused != nil {
		return Change{}, *refused
	}
	next, err := epoch.Next(rec.Epoch, f.GenerationOf(rec.Scope)) // also above the grants of other sites, and lost ones
	if err != nil {
		return Change{}, newRejection(EpochExhausted, err.Error())
	}
	rec = rec.WithOrdinalState(c.loweredState(min(rec.Ordinal, r.To), next-1))
	reason := fmt.Sprintf("from %d to %d: %s", r.From, r.To, r.Reason)
	line := f.newAuditLine(r.Actor, auditaction.OrdinalLowered, Lease{Scope: rec.Scope, Epoch: rec.Epoch}, reason)
	detail := fmt.Sprintf("requests with an ordinal below %d are outdated", rec.Ordinal)
	if rec.Ordinal == 0 {
		detail = "no ordinal is outdated"
	}
	if doubt := f.describeOwnershipDoubt(rec.Scope.String()); doubt != "" {
		detail = joinDetail(detail, "it may not hold at other sites, so check there too: "+doubt)
	}
	return Change{Scope: &rec, Audit: []Audit{line}}, Answer{Code: Done, Detail: detail, Epoch: rec.Epoch}
}

// checkFrom returns the response to a request that has nothing to lower, or nil.
func (r LowerOrdinalRequest) checkFrom(rec Record) *Answer {
	if r.From == rec.Ordinal || r.From == rec.Started.Ordinal {
		return nil
	}
	highest := rec.HighestOrdinal()
	wasLoweredFurther := highest < r.To && rec.Lowering != (Lowering{}) // a lowering raises no success to To
	if highest == r.To || wasLoweredFurther {
		return &Answer{Code: AlreadyEnded, Detail: fmt.Sprintf("the highest ordinal is %d already", highest), Epoch: rec.Epoch}
	}
	detail := fmt.Sprintf("from %d: the highest ordinal that has succeeded is %d", r.From, rec.Ordinal)
	if highest > rec.Ordinal {
		detail += fmt.Sprintf(", and the highest that has started is %d", highest)
	}
	return new(newRejection(WrongOrdinal, detail))
}

// SettleAndLowerOrdinal is LowerOrdinal after Settle. A lease that has expired is no holder, so the lowering
// also takes back a success that its node reports later.
func (f Facts) SettleAndLowerOrdinal(p Policy, c Case, r LowerOrdinalRequest) (Change, Answer) {
	settled := f.Settle(p, c)
	lowered, a := LowerOrdinal(f, c.Apply(settled), r)
	return settled.merge(lowered), a
}

// HighestOrdinal returns the highest ordinal that has started or succeeded, or 0.
func (r Record) HighestOrdinal() uint64 { return max(r.Ordinal, r.Started.Ordinal) }

// isOutdated reports whether a request with a higher ordinal has started or succeeded on the scope (FC-38).
// The highest success may run again, because that restores the last good build after a failure.
func (r AcquireRequest) isOutdated(rec Record) bool {
	repeatsSuccess := r.Ordinal == rec.Ordinal
	return r.Ordinal != 0 && r.Ordinal < rec.HighestOrdinal() && !repeatsSuccess
}

// describeOutdated says why r is outdated, and what its job can do.
func (r AcquireRequest) describeOutdated(rec Record) string {
	const advice = "or `--operation rollback` to go back on purpose. If that ordinal was a mistake, use `forgeyard lower-ordinal`"
	highest := rec.HighestOrdinal()
	if highest == rec.Ordinal {
		return fmt.Sprintf("ordinal %d: a run with ordinal %d has already succeeded on this scope; use a higher one or none, %s",
			r.Ordinal, highest, advice)
	}
	rerun := ""
	if rec.Ordinal != 0 {
		rerun = fmt.Sprintf("%d to repeat the highest success, ", rec.Ordinal)
	}
	return fmt.Sprintf("ordinal %d: a run with ordinal %d has already started on this scope, and may have written; use a higher one or none, %s%s",
		r.Ordinal, highest, rerun, advice)
}

// auditRollback returns the line for a grant to an outdated request, which only a rollback gets.
func (f Facts) auditRollback(r AcquireRequest, rec Record, l Lease) []Audit {
	if !r.isOutdated(rec) {
		return nil
	}
	reason := fmt.Sprintf("rollback to ordinal %d after %d had succeeded", r.Ordinal, rec.Ordinal)
	if r.Ordinal > rec.Ordinal {
		reason = fmt.Sprintf("rollback to ordinal %d after %d had started", r.Ordinal, rec.Started.Ordinal)
	}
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
	// Grants and successes up to Epoch are taken back. Every later grant has a higher epoch.
	Epoch epoch.Epoch `json:"epoch"`
	// Count orders the lowerings that have no grant between them.
	Count int `json:"count"`
	// Held has the epochs of the leases with an ordinal that had not ended, separated by spaces. Their
	// successes count, but not their grants. It is a text because a Record must stay comparable.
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

// StartedOrdinal is the ordinal of a grant. Its job may have written, however it has ended.
type StartedOrdinal struct {
	Ordinal uint64      `json:"ordinal"`
	Epoch   epoch.Epoch `json:"epoch"` // of the last grant with that ordinal
}

// orHigher returns the higher one of s and other. It ignores other if the lowering has taken that grant back.
func (s StartedOrdinal) orHigher(other StartedOrdinal, l Lowering) StartedOrdinal {
	isTakenBack := other.Epoch <= l.Epoch
	isHigher := cmp.Or(cmp.Compare(other.Ordinal, s.Ordinal), cmp.Compare(other.Epoch, s.Epoch)) > 0
	if isHigher && !isTakenBack {
		return other
	}
	return s
}

// withGrant returns r after the grant of l. A check, a reset and a shared lease deploy nothing, so they do not count.
func (r Record) withGrant(l Lease) Record {
	isBuild := l.Ordinal != 0 && l.Purpose == Work && !l.IsShared()
	if isBuild {
		r.Started = r.Started.orHigher(StartedOrdinal{Ordinal: l.Ordinal, Epoch: l.Epoch}, r.Lowering)
	}
	return r
}

// OrdinalState is what one history knows of the ordinal of a scope.
type OrdinalState struct {
	Ordinal  uint64      `json:"ordinal,omitempty"`
	Epoch    epoch.Epoch `json:"epoch,omitempty"` // of the last success; after a lowering, the last one that it takes back
	Lowering Lowering    `json:"lowering,omitzero"`
	// Peer 0.9: it ignores Started, in the message of a site and in the file of a replica.
	Started StartedOrdinal `json:"started,omitzero"`
}

// Merge combines two histories, in any order. The result has the later lowering, and the highest ordinals
// that this lowering does not take back. A history that has had a success since then keeps its ordinal.
func (s OrdinalState) Merge(other OrdinalState) OrdinalState {
	if s.Lowering.Compare(other.Lowering) < 0 {
		s, other = other, s
	}
	s.Started = s.Started.orHigher(other.Started, s.Lowering)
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
	s := OrdinalState{Ordinal: r.Ordinal, Epoch: r.OrdinalEpoch, Lowering: r.Lowering, Started: r.Started}
	if s.Epoch == 0 && s.Ordinal != 0 {
		s.Epoch = r.Epoch
	}
	return s
}

func (r Record) WithOrdinalState(s OrdinalState) Record {
	r.Ordinal = s.Ordinal
	r.OrdinalEpoch = s.Epoch
	r.Lowering = s.Lowering
	r.Started = s.Started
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
// of the present holders. No ordinal has started in it.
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
