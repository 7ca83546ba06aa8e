package idempotency

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

// Import merges the record of another site into that of this one (DESIGN 5.10). Old and repeated
// records change nothing. An execution that was in progress there has an unknown outcome here. It is
// rejected once this site serves the keys of the tenant.
func Import(f lease.Facts, c Case, theirs Record) (Change, Answer) {
	if err := theirs.Name.Check(); err != nil {
		return Change{}, errorToRejection(err)
	}
	if theirs.certainty() < 0 {
		return Change{}, invalidFieldAnswer("state", string(theirs.State), "must be the state of an idempotency record")
	}
	if d := f.Domains.Of(string(domain.OfTenant(theirs.Name.Tenant))); d == nil || d.Serves(f.Domains.Site) {
		return Change{}, Answer{Code: Rejected, Reason: lease.InvalidRequest, Detail: fmt.Sprintf("this site serves the keys of %s already", theirs.Name.Tenant)}
	}
	if theirs.State == InProgress {
		theirs.State, theirs.EndedAt = Unknown, f.Stamp()
	}
	ours := c.Record
	merged := mergeRecords(f, ours, theirs)
	if merged.Attempt == ours.Attempt && merged.State == ours.State && merged.Late == ours.Late {
		return Change{}, recordToAnswer(ours)
	}
	return Change{Record: &merged}, recordToAnswer(merged)
}

// mergeRecords returns the record that knows more. Of two attempts that is the later one, unless it
// began only because its site did not know that the earlier one had succeeded.
func mergeRecords(f lease.Facts, ours, theirs Record) Record {
	switch {
	case ours.State == "":
		return theirs
	case ours.Attempt == theirs.Attempt:
		if theirs.certainty() > ours.certainty() {
			ours, theirs = theirs, ours
		}
		ours.Late = cmp.Or(ours.Late, theirs.Late)
		return ours
	case ours.isExpired(f) && !theirs.isExpired(f):
		return theirs
	}
	earlier, later := ours, theirs
	if cmp.Or(earlier.BegunAt.Compare(later.BegunAt), cmp.Compare(earlier.Attempt, later.Attempt)) > 0 {
		earlier, later = later, earlier
	}
	if earlier.State == Succeeded && later.State != Succeeded && later.BegunAt.Before(earlier.KeepUntil) && !earlier.isExpired(f) {
		return earlier
	}
	return later
}

// certainty orders the states of one attempt. A success is last, because an operator at one site may
// have taken it for a failure. It is negative for a text that is no state.
func (r Record) certainty() int {
	return slices.Index([]State{InProgress, Unknown, FailedTerminal, Succeeded}, r.State)
}

func (r Record) isExpired(f lease.Facts) bool {
	return r.State.Terminal() && r.KeepUntil.Before(f.Earliest())
}
