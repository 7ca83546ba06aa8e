package route

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// Request is what routes are matched against.
type Request struct {
	Method string
	Path   string // as it was sent, escapes included
	Query  string // as it was sent
	// Value returns the value at a place of the header or the body. It is called only for
	// routes with conditions. Nil means that the request has neither.
	Value func(Location) (value string, there bool, err error)
}

func (r Request) valueAt(at Location) (string, bool, error) {
	switch {
	case r.Value != nil:
		return r.Value(at)
	case at == Location{Of: OfBody, Name: Size}:
		return "0", true, nil
	}
	return "", false, nil
}

// Condition limits a route to requests with a value in their header, body or path. It does not
// hold if the value is missing or cannot be read, so the request goes on to the later routes.
type Condition struct {
	At      Location `config:"at"`      // place in the request to test
	Segment string   `config:"segment"` // name of a path parameter to test, instead of `at`
	Is      []string `config:"is"`      // values that match; default: any
	IsNot   []string `config:"is_not"`  // values that do not match
}

// String describes the condition for users.
func (c Condition) String() string {
	text := c.At.String()
	if c.Segment != "" {
		text = "{" + c.Segment + "}"
	}
	switch {
	case len(c.Is) == 1:
		return text + " is " + c.Is[0]
	case len(c.Is) > 1:
		return text + " is one of " + strings.Join(c.Is, ", ")
	case len(c.IsNot) > 0:
		return text + " is none of " + strings.Join(c.IsNot, ", ")
	}
	return text + " is there"
}

func (c Condition) check(p pattern) error {
	switch {
	case (c.Segment == "") == (c.At == Location{}):
		return errors.New("must have either at or segment")
	case c.Segment != "" && !p.hasParameter(c.Segment):
		return fmt.Errorf("segment %q: the route's path has no such name", c.Segment)
	case c.At.Of == OfQuery:
		return fmt.Errorf("at %q: must be in the header or the body; use the route's key query", c.At)
	case len(c.Is) > 0 && len(c.IsNot) > 0:
		return errors.New("must not have both is and is_not")
	}
	return nil
}

func (r Route) checkConditions(p pattern) error {
	for i, c := range r.When {
		if err := c.check(p); err != nil {
			return fmt.Errorf("when[%d]: %w", i, err)
		}
	}
	return nil
}

func (c Condition) accepts(value string) bool {
	return (len(c.Is) == 0 || slices.Contains(c.Is, value)) && !slices.Contains(c.IsNot, value)
}

// matchesConditions reports whether a request fulfils all conditions of a route whose path it matches.
func (r *compiledRoute) matchesConditions(req Request, path decodedPath) bool {
	for _, c := range r.When {
		value := ""
		there := true
		err := error(nil)
		if c.Segment == "" {
			value, there, err = req.valueAt(c.At)
		} else {
			found := map[string]string{}
			r.pattern.match(path, found)
			value, err = url.PathUnescape(found[c.Segment])
		}
		if err != nil || !there || !c.accepts(value) {
			return false
		}
	}
	return true
}
