package route

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/effect"
)

// Token is how a provider recognises a retry. The zero value: it does not.
type Token struct {
	Header    string        `config:"header"`     // request header that carries the key
	MaxLength int           `config:"max_length"` // maximum length of the key, in characters
	Lifetime  time.Duration `config:"lifetime"`   // how long the provider remembers a key
	Replays   bool          `config:"replays"`    // the provider replays its first response, as Stripe does. The sidecar then forwards each retry, until `token.lifetime` is over or an operator has resolved the outcome
	Account   []string      `config:"account"`    // headers that name the account, if each account has its own keys
	Source    string        `config:"source"`     // documentation that supports these values
}

// Refuse is what Precondition.Missing says when a request must not leave
// without one.
const Refuse = "refuse"

// Precondition names the version that a request changes, so that it cannot
// change another. The zero value: nothing is asked for.
type Precondition struct {
	OneOf   []Location `config:"one_of"`  // places of which one must name a version, such as `header:If-Match`
	None    []string   `config:"none"`    // values that name no version
	Missing string     `config:"missing"` // `refuse`, or the `retry_safety` of a request that names no version; default: `refuse`
	Source  string     `config:"source"`  // documentation that supports these values
}

// Probe is how to find out what became of a request whose response is missing.
// The zero value: an operator must.
type Probe struct {
	Method    string              `config:"method"`     // HTTP method; one of: GET, HEAD; default: `GET`
	Path      Template            `config:"path"`       // path to read, with path parameters and places of the request in braces
	SameQuery bool                `config:"same_query"` // add the query of the request
	Headers   map[string]Template `config:"headers"`    // headers to send, with places of the request in braces
	Answers   []Answer            `config:"answers"`    // what each response to the probe means. The first match decides
	Window    time.Duration       `config:"window"`     // maximum time until a probe sees a change. Only then does `absent` prove a failure
	Source    string              `config:"source"`     // documentation that supports these values
}

// Answer is one rule for interpreting the response to a probe. All its conditions must match.
type Answer struct {
	Status int          `config:"status"` // HTTP status of the response; default: any
	At     Template     `config:"at"`     // place that must exist in the response
	Is     Template     `config:"is"`     // value at that place, with places of the request in braces; default: any
	Says   effect.Sight `config:"says"`   // what the response shows of the change; one of: applied, absent, differs; required
}

func (t Token) isSet() bool {
	return t.Header != "" || t.MaxLength != 0 || t.Lifetime != 0 || t.Replays || len(t.Account) > 0 || t.Source != ""
}

func (p Probe) isSet() bool { return p.Path.text != "" }

// NeedsRequestBody reports whether the probe uses the body of the request whose outcome it looks for.
func (p Probe) NeedsRequestBody() bool { return slices.ContainsFunc(p.Needs(), Location.isInBody) }

// NeedsRequestBody reports whether the version can be in the body.
func (p Precondition) NeedsRequestBody() bool { return slices.ContainsFunc(p.OneOf, Location.isInBody) }

// Terms returns what the operation guarantees about retries.
func (r Route) Terms() effect.Terms {
	return effect.Terms{Safety: r.Safety, KeyLifetime: r.Token.Lifetime, Window: r.Probe.Window}
}

func (r Route) checkRetryRules(p pattern) error {
	if r.Kind == Read && (r.Safety != "" || len(r.Done) > 0 || r.Token.isSet() || len(r.Precondition.OneOf) > 0 || r.Probe.isSet()) {
		return errors.New("kind read: a read has no retry_safety, done, token, precondition or probe")
	}
	if r.Kind == Read && len(r.Outcomes) > 0 {
		return errors.New("kind read: a read has no outcomes")
	}
	if err := r.Outcomes.Check(); err != nil {
		return err
	}
	if err := r.Report.check(r.Kind); err != nil {
		return fmt.Errorf("report.%w", err)
	}
	if err := r.checkToken(); err != nil {
		return fmt.Errorf("token.%w", err)
	}
	if m := r.Precondition.Missing; m != "" && m != Refuse && !slices.Contains(allRetrySafeties(), effect.Safety(m)) {
		return fmt.Errorf("precondition.missing %q: must be refuse or a retry_safety", m)
	}
	if len(r.Precondition.OneOf) == 0 && (r.Precondition.Missing != "" || r.Precondition.Source != "") {
		return errors.New("precondition.one_of: must name a place, such as header:If-Match")
	}
	if !r.Probe.isSet() {
		if r.Probe.Window != 0 || len(r.Probe.Answers) > 0 {
			return errors.New("probe.path: must not be empty")
		}
		return nil
	}
	if r.Safety == effect.ManualOnly || r.Safety == "" {
		return errors.New("probe: a manual-only operation is resolved by operators; say in note how they find out")
	}
	if err := r.Probe.check(p); err != nil {
		return fmt.Errorf("probe.%w", err)
	}
	return nil
}

func (r Route) checkToken() error {
	t := r.Token
	switch {
	case !t.isSet() && r.Safety == effect.ProviderIdempotent:
		return errors.New("header: must name the header by which a provider-idempotent operation is recognised")
	case !t.isSet():
		return nil
	case t.Header == "":
		return errors.New("header: must not be empty")
	case t.MaxLength < effect.ShortestToken:
		return fmt.Errorf("max_length %d: must be at least %d", t.MaxLength, effect.ShortestToken)
	case t.Lifetime <= 0:
		return fmt.Errorf("lifetime %s: must be above 0: past it the operation counts as inspect-before-retry", t.Lifetime)
	}
	return nil
}

func (p Probe) check(named pattern) error {
	if p.Method != "" && p.Method != "GET" && p.Method != "HEAD" {
		return fmt.Errorf("method %q: must be GET or HEAD", p.Method)
	}
	if !strings.HasPrefix(p.Path.text, "/") {
		return fmt.Errorf("path %q: must start with /", p.Path)
	}
	if p.Window <= 0 {
		return fmt.Errorf("window %s: must be above 0: before it has passed, nothing found proves nothing", p.Window)
	}
	if len(p.Answers) == 0 {
		return errors.New("answers: must say what a response means")
	}
	for i, a := range p.Answers {
		if a.Status == 0 && a.At.text == "" {
			return fmt.Errorf("answers[%d]: must name a status or a place in at", i)
		}
		if !slices.Contains([]effect.Sight{effect.Applied, effect.Absent, effect.Differs}, a.Says) {
			return fmt.Errorf("answers[%d].says %q: must be applied, absent or differs", i, a.Says)
		}
		if a.At.text != "" {
			if _, err := a.resolveLocation(func(Location) (string, bool) { return "x", true }); err != nil {
				return fmt.Errorf("answers[%d].at: %w", i, err)
			}
		}
	}
	for _, location := range p.Needs() {
		if location.Of == OfPath && !named.hasParameter(location.Name) {
			return fmt.Errorf("path: {%s}: the route's path has no such name", location.Name)
		}
	}
	return nil
}

// Needs lists what must be known of a request to probe for it.
func (p Probe) Needs() []Location {
	out := p.Path.Locations()
	for _, h := range p.Headers {
		out = append(out, h.Locations()...)
	}
	for _, a := range p.Answers {
		out = append(append(out, a.At.Locations()...), a.Is.Locations()...)
	}
	return out
}

// Reply is the provider's response to a probe.
type Reply struct {
	Status int
	Value  func(Location) (string, bool) // the value at a place of the response
}

// Read returns what the response to a probe shows. requestValue returns the values of the original
// request. The first rule that needs a missing value ends the search, because a later rule may
// match requests that this one would have caught.
func (p Probe) Read(r Reply, requestValue func(Location) (string, bool)) effect.Sight {
	for _, a := range p.Answers {
		if a.Status != 0 && a.Status != r.Status {
			continue
		}
		if a.At.text == "" {
			return a.Says
		}
		at, err := a.resolveLocation(requestValue)
		if err != nil {
			return effect.Unclear
		}
		want, known := a.Is.Fill(requestValue)
		if !known {
			return effect.Unclear
		}
		if got, ok := r.Value(at); ok && (want == got || a.Is.text == "") {
			return a.Says
		}
	}
	return effect.Unclear
}

func (a Answer) resolveLocation(requestValue func(Location) (string, bool)) (Location, error) {
	var p Location
	text, ok := a.At.Fill(func(at Location) (string, bool) {
		v, ok := requestValue(at)
		return pointerEscapes.Replace(v), ok
	})
	if !ok {
		return p, fmt.Errorf("%q: needs what the request does not have", a.At)
	}
	return p, p.UnmarshalText([]byte(text))
}

// pointerEscapes escapes a name for a JSON Pointer.
var pointerEscapes = strings.NewReplacer("~", "~0", "/", "~1")

// Signature marks signed requests. Nothing may be added to them, because only the signer knows what
// the signature covers.
type Signature struct {
	At     Location `config:"at"`
	Prefix string   `config:"prefix"` // of the value; empty: any
	Source string   `config:"source"`
}
