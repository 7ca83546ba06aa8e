package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

// Operation describes an operation of the provider, one fact on a line. origin says where its route comes from.
func Operation(op route.Operation, origin string, provider proxy.Provider) string {
	e := explanation{op: op}
	e.writeLine("operation", "%s (%s)", op.Name, origin)
	for _, condition := range op.When {
		e.writeLine("when", "%s", condition)
	}
	e.writeKind()
	if op.Kind == route.Mutation {
		e.writeIdempotencyToken(provider.Signed)
		e.writePrecondition()
		e.writeProbe()
		e.writeRetryRules()
		if provider.Limits != 0 {
			e.writeLine("limits", "status %d says that it was not begun", provider.Limits)
		}
		e.writeOutcomeRules(slices.Concat(op.Outcomes, provider.Outcomes))
		e.writeReportFormat()
		e.writeUpload(provider)
	}
	if op.Upgrade {
		e.writeLine("upgrade", "may become a tunnel, which is one effect and lasts as long as the hold")
	}
	if len(op.Links) > 0 {
		e.writeLine("links", "addresses in %s of the response lead back to the proxy", strings.Join(op.Links, ", "))
	}
	if op.Note != "" {
		e.writeLine("note", "%s", op.Note)
	}
	return e.text.String()
}

// explanation is a text with names on its left.
type explanation struct {
	op   route.Operation
	text strings.Builder
}

func (e *explanation) writeLine(name, format string, args ...any) {
	fmt.Fprintf(&e.text, "%-13s "+format+"\n", append([]any{name}, args...)...)
}

func (e *explanation) writeSource(text string) {
	if text != "" {
		e.writeLine("", "source: %s", text)
	}
}

func (e *explanation) writeKind() {
	switch {
	case e.op.Kind == route.Mutation:
		e.writeLine("kind", "mutation: leaves only while the scope is owned")
		e.writeLine("retry safety", "%s", e.op.Safety)
	case e.op.Fenced():
		e.writeLine("kind", "read that passes only while the scope is owned")
	default:
		e.writeLine("kind", "read: passes whatever the state of the hold")
	}
	e.writeSource(e.op.Source)
}

func (e *explanation) writeIdempotencyToken(signed []route.Signature) {
	t := e.op.Token
	if t.Header == "" {
		e.writeLine("token", "%s, from the effect's id; nothing says that the provider recognises a retry by it", proxy.HeaderKey)
	} else {
		e.writeLine("token", "%s, from the effect's id, at most %d characters; known to the provider for %s", t.Header, t.MaxLength, timetext.Short(t.Lifetime))
		if t.Replays {
			e.writeLine("", "a retry is sent, and the provider gives its first response again")
		}
		if len(t.Account) > 0 {
			e.writeLine("", "it counts for one account, which these name: %s", strings.Join(t.Account, ", "))
		}
		e.writeSource(t.Source)
	}
	for i, s := range signed {
		if i == 0 {
			e.writeLine("signed", "nothing is added to a request that has one of these, and no probe made for it:")
		}
		e.writeLine("", "%s", strings.TrimSpace(s.At.String()+" "+s.Prefix))
	}
	if len(signed) > 0 {
		e.writeSource(signed[0].Source)
	}
}

func (e *explanation) writePrecondition() {
	p := e.op.Precondition
	if len(p.OneOf) == 0 {
		e.writeLine("precondition", "none is asked for")
		return
	}
	var locations []string
	for _, place := range p.OneOf {
		locations = append(locations, place.String())
	}
	without := "refused with 400, nothing is sent"
	if missing := cmp.Or(p.Missing, route.Refuse); missing != route.Refuse {
		without = "passes as " + missing
	}
	e.writeLine("precondition", "%s; without: %s", strings.Join(locations, " or "), without)
	e.writeSource(p.Source)
}

func (e *explanation) writeProbe() {
	p := e.op.Probe
	if len(p.Answers) == 0 {
		e.writeLine("probe", "none: an operator checks")
		return
	}
	path, _ := p.Path.Fill(func(at route.Location) (string, bool) {
		if at.Of == route.OfPath {
			return e.op.Segments[at.Name], true
		}
		return "{" + at.String() + "}", true
	})
	e.writeLine("probe", "%s %s, made by the sidecar while an outcome is unknown", cmp.Or(p.Method, "GET"), path)
	for _, a := range p.Answers {
		e.writeLine("", "%s", describeProbeRule(a))
	}
	e.writeSource(p.Source)
	e.writeLine("window", "%s after the attempt ended (chosen here); before that, nothing found proves nothing", timetext.Short(p.Window))
}

func describeProbeRule(a route.Answer) string {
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

func (e *explanation) writeReportFormat() {
	r := e.op.Report
	if r.Format != "" {
		e.writeLine("report", "the body of a 2xx says what was done, in the format %s", r.Format)
	}
	if len(r.Rejected) > 0 {
		e.writeLine("", "failed: %s", strings.Join(r.Rejected, ", "))
	}
	if len(r.NotBegun) > 0 {
		e.writeLine("", "not-begun: %s", strings.Join(r.NotBegun, ", "))
	}
}

// writeUpload says whether a large body is streamed. It follows canStreamUpload of the proxy.
func (e *explanation) writeUpload(provider proxy.Provider) {
	if reason := e.findSpoolReason(provider); reason != "" {
		e.writeLine("upload", "not streamed: %s", reason)
		return
	}
	e.writeLine("upload", "streamed above 1 MiB, if the request has a Content-Length and no idempotency key")
	if e.op.Probe.NeedsRequestBody() {
		e.writeLine("", "it must also be signed, because the probe of any other request needs the body")
	}
}

// findSpoolReason returns why no body of the route is streamed, or "" if one can be.
func (e *explanation) findSpoolReason(provider proxy.Provider) string {
	switch {
	case !e.op.Atomic && !e.op.Harmless:
		return "the route is neither atomic nor harmless"
	case e.op.QuotesURL:
		return "the route has quotes_url"
	case e.op.Precondition.NeedsRequestBody():
		return "the precondition needs the body"
	case e.op.Outcomes.NeedRequestBody() || provider.Outcomes.NeedRequestBody():
		return "an outcome rule needs the body"
	case e.op.Probe.NeedsRequestBody() && len(provider.Signed) == 0:
		return "the probe needs the body"
	default:
		return ""
	}
}

// writeOutcomeRules lists the rules for responses, in the order in which they are tried.
func (e *explanation) writeOutcomeRules(rules route.Outcomes) {
	for _, o := range rules {
		when := fmt.Sprintf("status %d", o.Status)
		switch {
		case o.Has != "":
			when += " and " + o.At.String() + " has " + o.Has
		case o.Starts != "":
			when += " and " + o.At.String() + " starts with " + o.Starts
		case o.At.Of != "":
			when += " and " + o.At.String() + " is " + cmp.Or(o.Is.String(), "there")
		}
		e.writeLine("answer", "%s: %s", when, o.Says)
		e.writeSource(o.Source)
	}
}

// writeRetryRules says what a caller may do whose first attempt got no response.
func (e *explanation) writeRetryRules() {
	for _, status := range e.op.Done {
		e.writeLine("done", "status %d too says that it was done", status)
	}
	if e.op.Harmless {
		e.writeLine("if unanswered", "counts as failed: it leaves nothing that others use")
		return
	}
	began := time.Unix(0, 0)
	unknown := effect.Effect{State: effect.Unknown, StartedAt: began, SettledAt: began}
	r := effect.Again(unknown, e.op.Terms(), effect.Probe{}, began)
	e.writeLine("if unanswered", "%s: %s", r.Next, r.Why)
	if later := effect.Again(unknown, e.op.Terms(), effect.Probe{}, began.Add(e.op.Token.Lifetime)); later.Next != r.Next {
		e.writeLine("", "later %s: %s", later.Next, later.Why)
	}
}
