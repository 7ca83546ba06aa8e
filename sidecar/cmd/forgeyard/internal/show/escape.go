package show

import (
	"errors"
	"strconv"
	"strings"
	"unicode"
)

// Visible escapes line breaks, tabs, and every other character that shows nothing itself.
func Visible(text string) string {
	hidden := func(r rune) bool { return !unicode.IsGraphic(r) }
	if !strings.ContainsFunc(text, hidden) {
		return text
	}
	var b strings.Builder
	for _, r := range text {
		if hidden(r) {
			b.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// InLines returns the text of an error as Visible shows it, with a line for each of several
// problems. CI systems execute a line that begins with ::error or the like, so no other
// person's text may begin one.
func InLines(err error) string {
	text := err.Error()
	var joined interface {
		error
		Unwrap() []error
	}
	if !errors.As(err, &joined) {
		return Visible(text)
	}
	var raw, shown []string
	for _, problem := range joined.Unwrap() {
		raw, shown = append(raw, problem.Error()), append(shown, InLines(problem))
	}
	before, after, found := strings.Cut(text, strings.Join(raw, "\n"))
	if !found {
		return Visible(text)
	}
	return Visible(before) + strings.Join(shown, "\n") + Visible(after)
}
