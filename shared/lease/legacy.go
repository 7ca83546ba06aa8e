package lease

import (
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Data 0.3: a lease has no marks, and keeps four facts in EndedBy:
//
//	mark          EndedBy              when
//	given-back    who reported it      without EndReason
//	recalled      who recalled it      without EndReason, on a delegation
//	reclaimed     "a failover"         without EndReason
//	reclaimable   "failover"           draining with HistoryWasCut
//
// It changed EndedBy and left Marks as it was, so EndedBy wins where the two disagree.
// Caller 0.3: a store that was written for it drops Marks, so these four marks are also written to EndedBy.

const legacyReclaimed = "a failover"

// CurrentMarks returns Marks, corrected by EndedBy. The caller must not change the result.
// Data 0.3: it has written only EndedBy.
func (l Lease) CurrentMarks() Marks {
	if l.EndedBy == "" { // no release clears it, so no older one has changed a mark
		return l.Marks
	}
	mark, value := l.parseLegacyMark()
	stored, found := l.Marks[mark]
	if found && stored == value && len(l.Marks) == 1 {
		return l.Marks
	}
	others := l.Marks.without(exclusiveMarks...)
	if mark == "" {
		return others
	}
	return others.with(mark, value)
}

// parseLegacyMark returns the mark that EndedBy stands for, or "" if it only says who has ended the lease.
func (l *Lease) parseLegacyMark() (mark Mark, value string) {
	drainsAfterDataLoss := l.State == Draining && l.EndReason == HistoryWasCut
	switch {
	case drainsAfterDataLoss && l.EndedBy == ByFailover:
		return markReclaimable, ""
	case l.EndReason != "":
		return "", ""
	case l.EndedBy == legacyReclaimed:
		return markReclaimed, ""
	case l.IsDelegation():
		return markRecalled, l.EndedBy
	}
	return markGivenBack, l.EndedBy
}

// writeLegacyMark writes a mark to EndedBy. Caller 0.3: its stores drop Marks.
func (l *Lease) writeLegacyMark(mark Mark, value string) {
	switch mark {
	case markGivenBack, markRecalled:
		l.EndedBy = value
	case markReclaimable:
		l.EndedBy = ByFailover
	case markReclaimed:
		l.EndedBy = legacyReclaimed
	}
}

func (l *Lease) clearLegacyMark() { l.EndedBy = "" }

// Caller 0.3: its sidecars read the first epoch of a delegation from the id of its holder. It never changes, so a
// mark would only be a second copy.

func newDelegationHolder(first epoch.Epoch) Holder {
	return Holder{Kind: HolderDelegation, ID: first.String()}
}

func parseDelegationHolder(h Holder) (first epoch.Epoch, ok bool) {
	if h.Kind != HolderDelegation {
		return 0, false
	}
	first, err := epoch.Parse(h.ID)
	return first, err == nil
}

// Caller 0.6: it knows eight methods of Facts by their former names.

// Speaks is the former name of CheckSession.
//
// Deprecated: Use [Facts.CheckSession].
func (f Facts) Speaks(s Session, id, nonce string) *Answer {
	return f.CheckSession(s, id, nonce)
}

// Testify is the former name of RecordWitness.
//
// Deprecated: Use [Facts.RecordWitness].
func (f Facts) Testify(p Policy, c Case, w Witness) Change {
	return f.RecordWitness(p, c, w)
}

// Seen is the former name of EffectiveRecord.
//
// Deprecated: Use [Facts.EffectiveRecord].
func (f Facts) Seen(p Policy, r Record) Record {
	return f.EffectiveRecord(p, r)
}

// Turning is the former name of NextReservationChange.
//
// Deprecated: Use [Facts.NextReservationChange].
func (f Facts) Turning(p Policy, c Case) time.Time {
	return f.NextReservationChange(p, c)
}

// Elsewhere is the former name of CheckOwnedHere.
//
// Deprecated: Use [Facts.CheckOwnedHere].
func (f Facts) Elsewhere(s scope.Scope) *Answer {
	return f.CheckOwnedHere(s)
}

// Barred is the former name of CheckSiteMayGrant.
//
// Deprecated: Use [Facts.CheckSiteMayGrant].
func (f Facts) Barred(text string, finishing bool) *Answer {
	return f.CheckSiteMayGrant(text, finishing)
}

// Foreign is the former name of CheckPatternOwnedHere.
//
// Deprecated: Use [Facts.CheckPatternOwnedHere].
func (f Facts) Foreign(pattern string) (refused *Answer, part string) {
	return f.CheckPatternOwnedHere(pattern)
}

// Gone is the former name of HasExpired.
//
// Deprecated: Use [Facts.HasExpired].
func (f Facts) Gone(s Session) bool {
	return f.HasExpired(s)
}
