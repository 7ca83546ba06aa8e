package route

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/effect"
)

// Outcome is a rule for a response to a mutation whose status alone would be misread. All its
// conditions must match.
//
//	outcomes:
//	  - {status: 403, at: 'header:Retry-After', says: not-begun, why: a rate limit}
//	  - {status: 200, at: 'json:/errors', says: unknown, why: the response lists errors}
//	  - {status: 423, at: 'json:/ID', is: '{json:/ID}', says: done}
//	  - {status: 202, says: failed, why: the branch was merged instead}
//
// A route has such rules, and so has a profile for all its mutations, named or not. The route's
// come first, and the first rule that fits decides.
type Outcome struct {
	Status int            `config:"status"` // HTTP status of the response; required
	At     Location       `config:"at"`     // place that must exist in the response
	Is     Template       `config:"is"`     // value at that place, with places of the request in braces; default: any
	Has    string         `config:"has"`    // text of at least one XML element at that place, instead of `is`
	Starts string         `config:"starts"` // beginning of the value at that place, instead of `is`
	Says   effect.Verdict `config:"says"`   // outcome of the request. Use `not-begun` only if the service documents that it has changed nothing after such a response; required
	Why    string         `config:"why"`    // reason that is recorded with the outcome
	Source string         `config:"source"` // documentation that supports this rule
}

// Separator stands between the different texts of the XML elements at one place. XML cannot contain it.
const Separator = "\x00"

// Outcomes is a list of rules.
type Outcomes []Outcome

// Check returns the first problem of a rule, with its index.
func (rules Outcomes) Check() error {
	for i, o := range rules {
		if err := o.check(); err != nil {
			return fmt.Errorf("outcomes[%d].%w", i, err)
		}
	}
	return nil
}

func (o Outcome) check() error {
	switch {
	case o.Status < 200 || o.Status > 599:
		return fmt.Errorf("status %d: must be from 200 to 599", o.Status)
	case !slices.Contains(effect.Verdicts(), o.Says):
		return fmt.Errorf("says %q: must be done, not-begun, failed or unknown", o.Says)
	case o.Is.text != "" && o.At.Of == "":
		return errors.New("at: must name the place of the response that is compared")
	case o.Has != "" && (o.At.Of != OfXML || o.Is.text != ""):
		return fmt.Errorf("has %q: needs an xml: place in at, and cannot be combined with is", o.Has)
	case o.Starts != "" && o.At.Of == "":
		return fmt.Errorf("starts %q: needs a place in at", o.Starts)
	case o.Starts != "" && (o.Is.text != "" || o.Has != ""):
		return fmt.Errorf("starts %q: cannot be combined with is or has", o.Starts)
	case slices.ContainsFunc(o.Is.Locations(), func(p Location) bool { return p.Of == OfPath }):
		return fmt.Errorf("is %q: must not name a part of the path", o.Is)
	}
	return nil
}

func (o Outcome) inspectsBody() bool { return o.At.Of != "" && o.At.Of != OfHeader }

// ReadBody reports whether a rule inspects the body of a response with this status.
func (rules Outcomes) ReadBody(status int) bool {
	return slices.ContainsFunc(rules, func(o Outcome) bool { return o.Status == status && o.inspectsBody() })
}

// NeedRequestBody reports whether a rule compares a response with the body of its request.
func (rules Outcomes) NeedRequestBody() bool {
	return slices.ContainsFunc(rules, func(o Outcome) bool { return slices.ContainsFunc(o.Is.Locations(), Location.isInBody) })
}

// Lookup returns the value at a place of a message, and whether there is one. It fails if that
// part of the message cannot be read.
type Lookup func(Location) (value string, there bool, err error)

// Judge returns the first rule that matches a response, or false. A rule that cannot read its place
// does not match. If such a rule could have turned a 2xx into a failure, the outcome is unknown.
func (rules Outcomes) Judge(status int, response, request Lookup) (Outcome, bool) {
	for _, o := range rules {
		if o.Status != status {
			continue
		}
		fits, err := o.matches(response, request)
		if err != nil && status < http.StatusMultipleChoices && o.Says != effect.VerdictDone {
			return Outcome{Status: status, Says: effect.VerdictUnknown, Why: "the response may contain an error, and could not be read"}, true
		}
		if fits {
			return o, true
		}
	}
	return Outcome{}, false
}

func (o Outcome) matches(response, request Lookup) (bool, error) {
	if o.At.Of == "" {
		return true, nil
	}
	got, there, err := response(o.At)
	if err == nil && o.Has != "" {
		return slices.Contains(strings.Split(got, Separator), o.Has), nil
	}
	if err == nil && o.Starts != "" {
		return strings.HasPrefix(got, o.Starts), nil
	}
	if err != nil || !there || o.Is.text == "" {
		return err == nil && there, err
	}
	want, known := o.Is.Fill(func(at Location) (string, bool) {
		value, there, err := request(at)
		return value, there && err == nil && value != ""
	})
	return known && got == want, nil
}
