package conffile

import (
	"errors"
	"fmt"
	"strings"
)

// Problems gathers what is wrong with a configuration, each with its path. The
// zero value is ready.
type Problems struct {
	errs []error
}

// Addf notes a problem of one field; the text gives the value and what is
// allowed.
func (p *Problems) Addf(path, format string, args ...any) {
	p.errs = append(p.errs, fmt.Errorf(path+": "+format, args...))
}

// Add notes err, if there is one, under a path.
func (p *Problems) Add(path string, err error) {
	if err == nil {
		return
	}
	var joined interface{ Unwrap() []error }
	if errors.As(err, &joined) {
		for _, e := range joined.Unwrap() {
			p.Add(path, e)
		}
		return
	}
	p.errs = append(p.errs, fmt.Errorf("%s: %w", path, err))
}

// Err joins the problems, or is nil. Its text has the first 50.
func (p *Problems) Err() error { return joinProblems(p.errs) }

// Bounds of the text of joined problems.
const (
	maxShownProblems = 50
	maxProblemBytes  = 2000
)

// joinedProblems is what errors.Join returns, with a text of limited length.
type joinedProblems []error

func joinProblems(errs []error) error {
	if len(errs) == 0 {
		return nil
	}
	return new(joinedProblems(errs)) // a slice would make == on errors panic
}

func (j *joinedProblems) Unwrap() []error { return *j }

func (j *joinedProblems) Error() string {
	var lines []string
	for _, err := range (*j)[:min(len(*j), maxShownProblems)] {
		line := err.Error()
		if len(line) > maxProblemBytes {
			line = strings.ToValidUTF8(line[:maxProblemBytes], "") + "..."
		}
		lines = append(lines, line)
	}
	if more := len(*j) - maxShownProblems; more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more problems", more))
	}
	return strings.Join(lines, "\n")
}
