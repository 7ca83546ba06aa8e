package show

import (
	"errors"
	"strings"

	"github.com/forgeyard/concurrency/shared/text/safetext"
)

// FormatError returns the text of an error as safetext.Visible shows it, with a line for each of
// several problems. CI systems execute a line that begins with ::error or the like, so no untrusted
// text may begin one.
func FormatError(err error) string {
	text := err.Error()
	var joined interface {
		error
		Unwrap() []error
	}
	if !errors.As(err, &joined) {
		return safetext.Visible(text)
	}
	var raw, shown []string
	for _, problem := range joined.Unwrap() {
		raw, shown = append(raw, problem.Error()), append(shown, FormatError(problem))
	}
	before, after, found := strings.Cut(text, strings.Join(raw, "\n"))
	if !found {
		return safetext.Visible(text)
	}
	return safetext.Visible(before) + strings.Join(shown, "\n") + safetext.Visible(after)
}
