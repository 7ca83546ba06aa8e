package lazyregexp

import (
	"regexp"
	"sync"
)

// New returns a function that compiles expr once. That function panics if expr is invalid.
func New(expr string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expr) })
}
