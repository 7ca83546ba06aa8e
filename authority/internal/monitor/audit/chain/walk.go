package chain

import (
	"bytes"
	"fmt"
	"math"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// MaxProblems is how many problems a report names. It counts all.
const MaxProblems = 20

// lateAfter is how long after its time a line counts as chained late.
const lateAfter = time.Minute

// Kind is a kind of tampering.
type Kind string

// The kinds.
const (
	Changed      Kind = "changed" // or moved to another number
	Deleted      Kind = "deleted"
	Inserted     Kind = "inserted"
	LinkChanged  Kind = "link-changed"
	LinksDeleted Kind = "links-deleted"
	TailRemoved  Kind = "tail-removed"
)

// Problem is one place at which the log differs from its chain.
type Problem struct {
	Kind   Kind
	Line   int64  // the first line that it concerns
	Detail string // a sentence for the operator
}

// Position is how far a walk has come, with its totals. It encodes as JSON.
type Position struct {
	Link    int64  // the last one that was checked
	Through int64  // the last number of the last genuine link
	Hash    []byte // of Link; nil unless it is genuine
	Forged  bool   // a link after Through was not genuine
	Totals
}

// Totals are the counts of a walk.
type Totals struct {
	Lines    int64     // that are as they were chained
	Problems int64     // all that were found
	Late     int64     // lines that were chained more than a minute after their time
	LateAt   time.Time // when the last of them was chained
	LostTail int64     // the last line that reports a tail that a restore has lost; 0: none
}

// Start returns the position before the first link.
func Start() Position { return Position{Link: math.MinInt64, Through: math.MinInt64} }

// Lines returns the first line of the log with after < Seq <= through, if there is one.
type Lines func(after, through int64) (store.AuditLine, bool)

// Walk checks links in their order.
type Walk struct {
	Position
	Found []Problem // the first MaxProblems since NewWalk

	key    Key
	hasher *hasher // of the link that is being checked
	lapsed int64
}

// NewWalk continues at a position. Lines that are older than lapsed may be missing.
func (k Key) NewWalk(from Position, lapsed time.Time) *Walk {
	return &Walk{Position: from, key: k, lapsed: lapsed.Unix()}
}

// Report adds a problem.
func (w *Walk) Report(kind Kind, line int64, format string, args ...any) {
	w.Problems++
	if len(w.Found) < MaxProblems {
		w.Found = append(w.Found, Problem{Kind: kind, Line: line, Detail: fmt.Sprintf(format, args...)})
	}
}

// Check compares the next link with the lines that it covers.
func (w *Walk) Check(l store.AuditLink, lines Lines) {
	w.hasher = w.key.findHasher(l)
	head, entries, genuine := w.hasher.verifyAndDecodeLink(l)
	if !genuine {
		w.Report(LinkChanged, w.firstUncheckedLine(), "link %d was changed, or made with another receipt key; its lines from %d on cannot be checked", l.Number, w.firstUncheckedLine())
		w.Link = l.Number
		w.Hash = nil
		w.Forged = true
		return
	}
	after := w.Through
	if !w.checkFollowsPrevious(l, head) {
		after = head.After
	}
	for e := (entry{seq: head.After, at: head.Sealed}); len(entries) > 0; after = e.seq {
		e, entries = e.decodeNext(entries)
		w.checkLine(e, head, w.advanceToLine(after, e.seq, lines))
	}
	if line := w.advanceToLine(after, l.Through, lines); line != nil { // a link without lines
		w.reportInserted(*line)
	}
	w.Link = l.Number
	w.Through = l.Through
	w.Hash = l.Hash
	w.Forged = false
}

func (w *Walk) firstUncheckedLine() int64 { return max(w.Through, 0) + 1 }

// checkFollowsPrevious checks the step from the link before. It is false if the lines between the two cannot
// be checked.
func (w *Walk) checkFollowsPrevious(l store.AuditLink, head header) bool {
	next := max(w.Link, 0) + 1
	switch {
	case l.Number > next && head.Before >= w.lapsed:
		w.Report(LinksDeleted, w.firstUncheckedLine(), "links %d to %d were deleted before their retention was over; lines %d to %d cannot be checked",
			next, l.Number-1, w.firstUncheckedLine(), head.After)
		return false
	case l.Number == next && w.Hash != nil && !bytes.Equal(w.Hash, head.Previous[:]):
		w.Report(LinkChanged, w.firstUncheckedLine(), "link %d does not follow link %d: the lines before %d come from another copy of the database",
			l.Number, w.Link, w.firstUncheckedLine())
		return false
	}
	return !w.Forged
}

// advanceToLine returns the line with a number, or nil. It reports the lines between after and that number.
func (w *Walk) advanceToLine(after, seq int64, lines Lines) *store.AuditLine {
	for {
		line, ok := lines(after, seq)
		if !ok {
			return nil
		}
		if line.Seq == seq {
			return &line
		}
		w.reportInserted(line)
		after = line.Seq
	}
}

func (w *Walk) reportInserted(line store.AuditLine) {
	w.Report(Inserted, line.Seq, "line %d was inserted: the chain has no such line", line.Seq)
}

func (w *Walk) checkLine(e entry, head header, line *store.AuditLine) {
	at := func() string { return timetext.Format(time.Unix(e.at, 0).UTC()) }
	switch {
	case line == nil && e.at < w.lapsed:
	case line == nil:
		w.Report(Deleted, e.seq, "line %d of %s was deleted", e.seq, at())
	case w.hasher.hashLine(*line) != e.digest:
		w.Report(Changed, e.seq, "line %d of %s was changed", e.seq, at())
	case e.at < head.Earliest:
		w.Report(Inserted, e.seq, "line %d was inserted: it is dated %s, long before the lines that precede it", e.seq, at())
	default:
		w.countIntactLine(*line, head)
	}
}

func (w *Walk) countIntactLine(line store.AuditLine, head header) {
	w.Lines++
	if sealed := time.Unix(head.Sealed, 0).UTC(); sealed.Sub(line.At) > lateAfter {
		w.Late, w.LateAt = w.Late+1, sealed
	}
	switch line.Action {
	case auditaction.TailLost:
		w.LostTail = line.Seq
	case auditaction.TailRemoved:
		w.Report(TailRemoved, line.Seq, "the end of the log was removed before line %d of %s", line.Seq, timetext.Format(line.At.UTC()))
	}
}
