package lease

import (
	"maps"
	"slices"
	"time"
)

// Mark names a fact about a lease that has no field of its own. Marks persist and travel as their text.
type Mark string

// The marks of this release. A lease has at most one of these four, and its end removes it.
const (
	// markGivenBack: the pipeline does not go on, so the release makes no keep. The value says who reported it.
	markGivenBack Mark = "given-back"
	// markRecalled: no further use may begin under the delegation. The value says who recalled it.
	markRecalled Mark = "recalled"
	// markReclaimable: the lease drains because of a failover, and its holder may reclaim it.
	markReclaimable Mark = "reclaimable"
	// markReclaimed: its holder has reclaimed the lease after a failover.
	markReclaimed Mark = "reclaimed"
)

// exclusiveMarks are the marks that replace each other.
var exclusiveMarks = []Mark{markGivenBack, markRecalled, markReclaimable, markReclaimed}

// Marks are the marks of a lease, each with a value that may be empty. A lease without marks has nil.
// The map is never changed in place, because the copies of a lease share it. Rules and stores preserve
// the marks that they do not know.
type Marks map[Mark]string

// with returns a copy that has the mark.
func (m Marks) with(mark Mark, value string) Marks {
	out := make(Marks, len(m)+1)
	maps.Copy(out, m)
	out[mark] = value
	return out
}

// without returns m without the marks. It copies m only if that has one of them.
func (m Marks) without(marks ...Mark) Marks {
	if len(m) == 0 {
		return nil
	}
	if !slices.ContainsFunc(marks, m.hasMark) {
		return m
	}
	out := maps.Clone(m)
	for _, mark := range marks {
		delete(out, mark)
	}
	if len(out) == 0 {
		return nil
	}
	return out
}

func (m Marks) hasMark(mark Mark) bool {
	_, found := m[mark]
	return found
}

func (l Lease) hasMark(mark Mark) bool {
	return l.CurrentMarks().hasMark(mark)
}

// setMark adds a mark, or replaces its value.
func (l *Lease) setMark(mark Mark, value string) {
	marks := l.CurrentMarks()
	if slices.Contains(exclusiveMarks, mark) {
		marks = marks.without(exclusiveMarks...)
	}
	l.Marks = marks.with(mark, value)
	l.writeLegacyMark(mark, value)
}

func (l *Lease) setTimeMark(mark Mark, at time.Time) {
	l.setMark(mark, at.UTC().Format(time.RFC3339Nano))
}

// readTimeMark returns zero without the mark.
func (l Lease) readTimeMark(mark Mark) time.Time {
	at, _ := time.Parse(time.RFC3339Nano, l.Marks[mark])
	return at
}

// clearMarks removes all marks of a lease that has no end, also the unknown ones.
func (l *Lease) clearMarks() {
	l.Marks = nil
	l.clearLegacyMark()
}

// setEnd records why the lease drains or has ended, and who has decided that. A later end replaces an
// earlier one, so the lease cannot be reclaimed any more. With empty arguments it removes the end.
func (l *Lease) setEnd(why EndReason, by, detail string) {
	l.EndReason = why
	l.EndedBy = by
	l.EndDetail = detail
	l.Marks = l.Marks.without(exclusiveMarks...)
}
