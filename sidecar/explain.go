package sidecar

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/conffile"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/moment"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

// Explain tells people what the proxy makes of a request, written "METHOD
// provider /path?query", and where each fact comes from. It looks at that
// provider only: neither keys nor an authority are needed.
func (c Config) Explain(request string) (string, error) {
	words := strings.Fields(request)
	if len(words) != 3 {
		return "", fmt.Errorf("explain %q: must read \"METHOD provider /path\", such as \"PUT kubernetes /api/v1/namespaces/x/configmaps/y\"", request)
	}
	method, name, target := strings.ToUpper(words[0]), words[1], words[2]
	i := slices.IndexFunc(c.Providers, func(p ProviderConfig) bool { return p.Name == name })
	if i < 0 {
		return "", fmt.Errorf("explain %q: provider %q: must be one of %s", request, name, strings.Join(c.providerNames(), ", "))
	}
	conf := c.Providers[i]
	if conf.raw() {
		return "", fmt.Errorf("explain %q: provider %q: speaks no HTTP; each connection to it is one manual-only effect", request, name)
	}
	var provider proxy.Provider
	var p conffile.Problems
	if p.Add(fmt.Sprintf("providers[%d]", i), conf.operations(&provider)); p.Err() != nil {
		return "", p.Err()
	}
	path, query, _ := strings.Cut(target, "?")
	op, err := provider.Routes.Match(method, path, query)
	if err != nil {
		return "", fmt.Errorf("explain %q: the proxy refuses it: %w", request, err)
	}
	e := explanation{op: op}
	e.line("operation", "%s (%s)", op.Name, conf.origin(op, method, path, query))
	for _, condition := range op.When {
		e.line("when", "%s", condition)
	}
	e.operation()
	if op.Kind == route.Mutation {
		e.token(provider.Signed)
		e.precondition()
		e.probe()
		e.repeats()
		if provider.Limits != 0 {
			e.line("limits", "status %d says that it was not begun", provider.Limits)
		}
		e.outcomes(slices.Concat(op.Outcomes, provider.Outcomes))
		e.report()
	}
	if op.Upgrade {
		e.line("upgrade", "may become a tunnel, which is one effect and lasts as long as the hold")
	}
	if len(op.Links) > 0 {
		e.line("links", "addresses in %s of the answer lead back to the proxy", strings.Join(op.Links, ", "))
	}
	if op.Note != "" {
		e.line("note", "%s", op.Note)
	}
	return e.text.String(), nil
}

func (c Config) providerNames() []string {
	out := []string{}
	for _, p := range c.Providers {
		out = append(out, p.Name)
	}
	return out
}

// origin says which list has the route.
func (c ProviderConfig) origin(op route.Operation, method, path, query string) string {
	if op.Unrecognised {
		return "no route names it"
	}
	own, err := route.Compile(c.Routes)
	if err == nil {
		if op, err := own.Match(method, path, query); err == nil && !op.Unrecognised {
			return "a route of this configuration"
		}
	}
	return "profile " + c.Profile
}

// explanation is a text with names on its left.
type explanation struct {
	op   route.Operation
	text strings.Builder
}

func (e *explanation) line(name, format string, args ...any) {
	fmt.Fprintf(&e.text, "%-13s "+format+"\n", append([]any{name}, args...)...)
}

func (e *explanation) source(text string) {
	if text != "" {
		e.line("", "source: %s", text)
	}
}

func (e *explanation) operation() {
	switch {
	case e.op.Kind == route.Mutation:
		e.line("kind", "mutation: leaves only while the scope is owned")
		e.line("retry safety", "%s", e.op.Safety)
	case e.op.Fenced():
		e.line("kind", "read that passes only while the scope is owned")
	default:
		e.line("kind", "read: passes whatever the state of the hold")
	}
	e.source(e.op.Source)
}

func (e *explanation) token(signed []route.Signature) {
	t := e.op.Token
	if t.Header == "" {
		e.line("token", "%s, from the effect's id; nothing says that the provider recognises a repeat by it", proxy.HeaderKey)
	} else {
		e.line("token", "%s, from the effect's id, at most %d characters; known to the provider for %s", t.Header, t.MaxLength, moment.Short(t.Lifetime))
		if t.Replays {
			e.line("", "a repeat is sent, and the provider gives its first answer again")
		}
		if len(t.Account) > 0 {
			e.line("", "it counts for one account, which these name: %s", strings.Join(t.Account, ", "))
		}
		e.source(t.Source)
	}
	for i, s := range signed {
		if i == 0 {
			e.line("signed", "nothing is added to a request that has one of these, and no probe made for it:")
		}
		e.line("", "%s", strings.TrimSpace(s.At.String()+" "+s.Prefix))
	}
	if len(signed) > 0 {
		e.source(signed[0].Source)
	}
}

func (e *explanation) precondition() {
	p := e.op.Precondition
	if len(p.OneOf) == 0 {
		e.line("precondition", "none is asked for")
		return
	}
	var places []string
	for _, place := range p.OneOf {
		places = append(places, place.String())
	}
	without := "refused with 400, nothing is sent"
	if missing := cmp.Or(p.Missing, route.Refuse); missing != route.Refuse {
		without = "passes as " + missing
	}
	e.line("precondition", "%s; without: %s", strings.Join(places, " or "), without)
	e.source(p.Source)
}

func (e *explanation) probe() {
	p := e.op.Probe
	if len(p.Answers) == 0 {
		e.line("probe", "none: people find out")
		return
	}
	path, _ := p.Path.Fill(func(at route.Place) (string, bool) {
		if at.Of == route.OfPath {
			return e.op.Segments[at.Name], true
		}
		return "{" + at.String() + "}", true
	})
	e.line("probe", "%s %s, made by the sidecar while an outcome is unknown", cmp.Or(p.Method, "GET"), path)
	for _, a := range p.Answers {
		e.line("", "%s", reading(a))
	}
	e.source(p.Source)
	e.line("window", "%s after the attempt ended (chosen here); before that, nothing found proves nothing", moment.Short(p.Window))
}

// reading is one rule of a probe in words.
func reading(a route.Answer) string {
	var when []string
	if a.Status != 0 {
		when = append(when, fmt.Sprintf("status %d", a.Status))
	}
	if at := a.At.String(); at != "" {
		is := " is there"
		if a.Is.String() != "" {
			is = " is " + a.Is.String()
		}
		when = append(when, at+is)
	}
	return strings.Join(when, " and ") + ": " + string(a.Says)
}

func (e *explanation) report() {
	r := e.op.Report
	if r.Format != "" {
		e.line("report", "the body of a 2xx says what was done, in the format %s", r.Format)
	}
	if len(r.Rejected) > 0 {
		e.line("", "failed: %s", strings.Join(r.Rejected, ", "))
	}
	if len(r.NotBegun) > 0 {
		e.line("", "not-begun: %s", strings.Join(r.NotBegun, ", "))
	}
}

// outcomes lists the rules for answers, in the order in which they are tried.
func (e *explanation) outcomes(rules route.Outcomes) {
	for _, o := range rules {
		when := fmt.Sprintf("status %d", o.Status)
		if o.Has != "" {
			when += " and " + o.At.String() + " has " + o.Has
		} else if o.At.Of != "" {
			when += " and " + o.At.String() + " is " + cmp.Or(o.Is.String(), "there")
		}
		e.line("answer", "%s: %s", when, o.Says)
		e.source(o.Source)
	}
}

// repeats says what a caller may do whose first attempt was not answered.
func (e *explanation) repeats() {
	for _, status := range e.op.Done {
		e.line("done", "status %d too says that it was done", status)
	}
	if e.op.Harmless {
		e.line("if unanswered", "counts as failed: it leaves nothing that others use")
		return
	}
	began := time.Unix(0, 0)
	unknown := effect.Effect{State: effect.Unknown, StartedAt: began, SettledAt: began}
	r := effect.Again(unknown, e.op.Terms(), effect.Probe{}, began)
	e.line("if unanswered", "%s: %s", r.Next, r.Why)
	if later := effect.Again(unknown, e.op.Terms(), effect.Probe{}, began.Add(e.op.Token.Lifetime)); later.Next != r.Next {
		e.line("", "later %s: %s", later.Next, later.Why)
	}
}
