package timetext

import (
	"errors"
	"time"
)

// halfYear is how far from the other end a date without a year may be moved. So "24 Dec" to "2 Jan"
// ends in the next year, while "24 Dec" to "20 Dec" stays a mistake.
const halfYear = 183 * day

// NextEnd reads the end of a planned range, whose start Next reads. It is Next, unless that is not
// after the start. Then a partial time, such as "friday" or "06:00", is its first occurrence after
// the start. Any other time stays, so the caller still checks the order.
//
// A start that is empty or invalid is ignored. NextEnd fails with *Error, and only for the end.
func NextEnd(start, end string, now time.Time) (time.Time, error) {
	return parseBeyond(end, now, forward, instantOrGuess(Next(start, now)), forward)
}

// LastEnd is NextEnd for the range of a search, whose ends Last reads. The end can be in the future:
// on a Tuesday, "monday" to "friday" is the present week.
func LastEnd(start, end string, now time.Time) (time.Time, error) {
	return parseBeyond(end, now, backward, instantOrGuess(Last(start, now)), forward)
}

// LastStart reads the start of a search, whose end LastEnd reads. It is Last, unless that is not
// before the end. Then a partial time is its last occurrence before the end.
//
// An end that is empty or invalid is ignored. LastStart fails with *Error, and only for the start.
func LastStart(start, end string, now time.Time) (time.Time, error) {
	return parseBeyond(start, now, backward, instantOrGuess(LastEnd(start, end, now)), backward)
}

// parseBeyond reads one end of a range from now, in the direction way. If it is partial, and does not
// lie on the given side of the other end, it is read again from there. A zero other end is ignored.
func parseBeyond(text string, now time.Time, way direction, other time.Time, side direction) (time.Time, error) {
	t, err := parseTime(text, now, way)
	alone := instantOrGuess(t, err)
	inOrder := !alone.IsZero() && alone.Compare(other) == int(side)
	if other.IsZero() || inOrder {
		return t, err
	}
	parts := timeParts{way: way}
	if parts.parseParts(normalizePhrase(text)) != nil || !parts.isPartial() {
		return t, err
	}
	from := other.In(now.Location())
	if side == backward {
		from = from.Add(-time.Nanosecond) // reading backward includes the instant itself
	}
	moved, movedErr := parseTime(text, from, side)
	distance := instantOrGuess(moved, movedErr).Sub(other).Abs()
	if distance > halfYear {
		return t, err
	}
	return moved, movedErr
}

// isPartial reports whether the time recurs: a time of day, a weekday, or a date without a year.
// "tomorrow" and "next friday" do not, because they count from now.
func (s timeParts) isPartial() bool {
	if s.year != 0 || s.relativeDay != "" || s.other {
		return false
	}
	return s.clock != nil || s.weekday != nil || s.month != 0
}

// instantOrGuess returns the time that was read, or the guess for one that a clock change skips or
// repeats. After any other error it returns the zero time.
func instantOrGuess(t time.Time, err error) time.Time {
	if rejected, ok := errors.AsType[*Error](err); ok {
		return rejected.Guess
	}
	return t
}
