package timetext

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/text/usertext"
)

// What Next and Last accept, for help texts.
const (
	NextHelp = `a time such as "2h", "18:00", "6:00 pm", "monday", "friday 17:30", "18:00 UTC" or "2026-12-24 08:00"`
	LastHelp = `a time such as "2h ago", "18:00", "yesterday 18:00", "monday", "18:00 UTC" or "2026-12-24 08:00"`
)

// maxTextLength is the most bytes of a text that is read.
const maxTextLength = 100

// Error refuses a text. Problem says what was not understood and what is allowed.
type Error struct {
	Text, Problem string
	// Guess is set if the only problem is that a change of the clocks skips or repeats the time. It
	// is the instant that time.Date gives for it.
	Guess time.Time
}

func (e *Error) Error() string { return fmt.Sprintf("%.*q: %s", maxTextLength, e.Text, e.Problem) }

// Problem returns what is wrong without the text, for a caller that names the text itself.
func Problem(err error) string {
	if refused, ok := errors.AsType[*Error](err); ok {
		return refused.Problem
	}
	return err.Error()
}

// direction is the way from the present in which a text is read, in days.
type direction int

const (
	forward  direction = 1
	backward direction = -1
)

// errorWithHelp adds the forms of this direction to the cause, which may be empty.
func (way direction) errorWithHelp(cause string, args ...any) error {
	help := NextHelp
	if way == backward {
		help = LastHelp
	}
	return errors.New(strings.TrimPrefix(fmt.Sprintf(cause, args...)+": must be "+help, ": "))
}

// Next returns the time that lies so long after now, or the next time that clock and calendar
// show the text. It fails with *Error.
func Next(text string, now time.Time) (time.Time, error) { return parseTime(text, now, forward) }

// Last returns the time that lies so long before now, or the last time that clock and calendar
// showed the text. A day without a time of day means its beginning. It fails with *Error.
func Last(text string, now time.Time) (time.Time, error) { return parseTime(text, now, backward) }

func parseTime(text string, now time.Time, way direction) (time.Time, error) {
	t, err := parseTimePhrase(normalizePhrase(text), now, way)
	if err != nil {
		change, _ := errors.AsType[clockChangeError](err)
		return time.Time{}, &Error{Text: text, Problem: err.Error(), Guess: change.guess}
	}
	return t, nil
}

// normalizePhrase returns the words of a text with one space between them.
func normalizePhrase(text string) string {
	return strings.Join(strings.Fields(usertext.Term(text)), " ")
}

func parseTimePhrase(phrase string, now time.Time, way direction) (time.Time, error) {
	if t, err := time.Parse(time.RFC3339, phrase); err == nil {
		return t, nil
	}
	if len(phrase) > maxTextLength || phrase == "" {
		return time.Time{}, way.errorWithHelp("")
	}
	if strings.EqualFold(phrase, "now") {
		return now, nil
	}
	length := way.trimDirectionWords(phrase)
	if d, err := parseDurationPhrase(length); err == nil && d > 0 {
		return now.Add(time.Duration(way) * d), nil
	} else if bareNumber().MatchString(length) {
		return time.Time{}, way.errorWithHelp("a number needs a unit, as in %[1]sm or %[1]sh", length)
	} else if err != nil && !errors.Is(err, errNoDuration) {
		return time.Time{}, err
	}
	s := timeParts{way: way}
	if err := s.parseParts(phrase); err != nil {
		return time.Time{}, cmp.Or(way.checkDirection(phrase), checkNumberInDigits(phrase), s.checkZoneWord(now), err)
	}
	return s.resolveInstant(now)
}

// checkDirection rejects a phrase that could be read in the other direction, such as "yesterday" for a plan.
func (way direction) checkDirection(phrase string) error {
	opposite := timeParts{way: -way}
	d, err := parseDurationPhrase(opposite.way.trimDirectionWords(phrase))
	hasOppositeWords := opposite.way.trimDirectionWords(phrase) != phrase
	isSpelledLength := hasOppositeWords && checkNumberInDigits(phrase) != nil // digits would not help
	isLength := isSpelledLength || err == nil && d > 0
	switch {
	case !isLength && opposite.parseParts(phrase) != nil:
		return nil
	case way == forward:
		return errors.New(`that time is in the past. Enter "now" or a later time`)
	}
	return errors.New(`that time is in the future. Enter "now" or an earlier time`)
}

// checkNumberInDigits rejects a word that stands where a unit needs its number, as in "ten minutes ago".
func checkNumberInDigits(phrase string) error {
	words := strings.Fields(phrase)
	for i := 1; i < len(words); i++ {
		_, err := parseUnit(words[i])
		if err == nil && !strings.ContainsAny(words[i-1], "0123456789") {
			return fmt.Errorf("%q is not understood here: must be a number in digits, as in 10 %s", words[i-1], words[i])
		}
	}
	return nil
}

// checkZoneWord rejects the word that was taken for a zone, if it is none. Any short word is taken
// for one, so the parser fails only at a later word.
func (s timeParts) checkZoneWord(now time.Time) error {
	_, err := parseZone(s.zone, now, s.way)
	return err
}

// trimDirectionWords removes the words around a length of time that say the direction.
func (way direction) trimDirectionWords(phrase string) string {
	before, after := "in ", " from now"
	if way == backward {
		before, after = "last ", " ago"
	}
	switch n := len(phrase); {
	case n > len(before) && strings.EqualFold(phrase[:len(before)], before):
		return phrase[len(before):]
	case n > len(after) && strings.EqualFold(phrase[n-len(after):], after):
		return phrase[:n-len(after)]
	}
	return phrase
}
