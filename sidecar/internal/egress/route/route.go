package route

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/effect"
)

// Kind says whether an operation changes something.
type Kind string

const (
	Read     Kind = "read"
	Mutation Kind = "mutation"
)

// GateAll lets a read pass only while the scope is owned.
const GateAll = "all"

// Route is one entry of a provider's table, as configured. Path matches the
// path below the provider's name: a segment is a text, "*" or "{name}" for any
// one, either of them behind a text; "{name...}" is one or more of them, a last
// "**" any rest. A slash at the end makes no difference, and HEAD is found under
// GET, since most servers treat them alike.
type Route struct {
	Name    string            `config:"name"`         // name of the operation, shown to users; required
	Methods []string          `config:"methods"`      // HTTP methods in upper case. `GET` includes `HEAD`; default: all
	Path    string            `config:"path"`         // path pattern: `{name}` or `*` is one segment, `{name...}` one or more, a final `**` the rest; required
	Query   map[string]string `config:"query"`        // query parameters that must be present, each with its value or `*`
	When    []Condition       `config:"when"`         // conditions that must all hold. One fails if the request lacks its place or has the field twice, or if the body is unreadable or above 1 MiB
	Kind    Kind              `config:"kind"`         // whether the request changes something; required
	Safety  effect.Safety     `config:"retry_safety"` // whether a mutation with an unknown outcome may be retried; default: `manual-only`
	Gate    string            `config:"gate"`         // fence a read too, so that it passes only while the scope is held; one of: all
	Upgrade bool              `config:"upgrade"`      // the mutation may become a tunnel, which is closed when the hold ends

	Harmless  bool `config:"harmless"`   // the mutation leaves nothing that others use, so an unknown outcome counts as failed
	Atomic    bool `config:"atomic"`     // an incomplete body leaves nothing, so a large one may be streamed. `harmless` implies it
	Large     bool `config:"large"`      // allow a body of 32 GiB, unless `proxy.body_limit` was changed
	QuotesURL bool `config:"quotes_url"` // the client writes the URL that it calls into the body, where the sidecar replaces it

	Links        []string     `config:"links"`        // members of a JSON response, at any depth, with URLs that the client will call
	Done         []int        `config:"done"`         // more statuses that mean success, such as 202 if the next job need not wait for the work
	Outcomes     Outcomes     `config:"outcomes"`     // rules for responses whose status alone is misleading. The first match decides
	Report       Report       `config:"report"`       // how the body of a 2xx response reports the outcome
	Token        Token        `config:"token"`        // idempotency key by which the provider recognises a retry
	Precondition Precondition `config:"precondition"` // version that the request must name
	Probe        Probe        `config:"probe"`        // read that resolves an unknown outcome
	Note         string       `config:"note"`         // advice that is shown to users
	Source       string       `config:"source"`       // documentation that supports this route
}

// Operation is what a request was found to be.
type Operation struct {
	Route                          // with the name "METHOD /path" where none matched, and secrets masked
	Segments     map[string]string // the escaped path parameters; only if the route has a probe
	Unrecognised bool              // no route named it
	UnmaskedName string            // only if no route named it. It is for the journal alone
}

// Fenced reports whether the operation needs a permit.
func (o Operation) Fenced() bool { return o.Kind == Mutation || o.Gate == GateAll }

// Table is a compiled list of routes; the first match wins.
type Table struct {
	routes []compiledRoute
}

type compiledRoute struct {
	Route
	pattern pattern
}

// Compile checks every route. Its errors name the index, the field, the value
// and what is allowed.
func Compile(routes []Route) (Table, error) {
	var t Table
	var errs []error
	for i, r := range routes {
		p, err := r.compile()
		if err != nil {
			errs = append(errs, fmt.Errorf("routes[%d].%w", i, err))
			continue
		}
		if r.Kind == Mutation && r.Safety == "" {
			r.Safety = effect.ManualOnly
		}
		t.routes = append(t.routes, compiledRoute{Route: r, pattern: p})
	}
	if len(errs) == 1 {
		return Table{}, errs[0]
	}
	return t, errors.Join(errs...)
}

// FindRequiredPrecondition returns the name of a route that refuses a request without a version, or "".
func (t Table) FindRequiredPrecondition() string {
	for _, r := range t.routes {
		if p := r.Precondition; len(p.OneOf) > 0 && (p.Missing == "" || p.Missing == Refuse) {
			return r.Name
		}
	}
	return ""
}

// ListPaths returns the Path of each route with this name.
func (t Table) ListPaths(name string) (paths []string) {
	for _, r := range t.routes {
		if r.Name == name {
			paths = append(paths, r.Path)
		}
	}
	return paths
}

func (r Route) compile() (pattern, error) {
	if r.Name == "" {
		return nil, fmt.Errorf("name: must not be empty")
	}
	p, err := parsePattern(r.Path)
	if err != nil {
		return nil, err
	}
	if r.Kind != Read && r.Kind != Mutation {
		return nil, fmt.Errorf("kind %q: must be read or mutation", r.Kind)
	}
	if r.Safety != "" && !slices.Contains(allRetrySafeties(), r.Safety) {
		return nil, fmt.Errorf("retry_safety %q: must be idempotent, provider-idempotent, inspect-before-retry or manual-only", r.Safety)
	}
	if r.Gate != "" && r.Gate != GateAll {
		return nil, fmt.Errorf("gate %q: must be all or left out", r.Gate)
	}
	err = r.checkMutationFlags()
	if err != nil {
		return nil, err
	}
	for _, m := range r.Methods {
		if m == "" || m != strings.ToUpper(m) {
			return nil, fmt.Errorf("methods %q: must be upper case", m)
		}
	}
	if err := r.checkConditions(p); err != nil {
		return nil, err
	}
	return p, r.checkRetryRules(p)
}

// checkMutationFlags rejects a read with a flag that only a mutation can have.
func (r Route) checkMutationFlags() error {
	switch {
	case r.Kind == Mutation:
		return nil
	case r.Upgrade:
		return fmt.Errorf("upgrade with kind %q: must be a mutation, since the sidecar cannot read a tunnel", r.Kind)
	case r.Harmless || r.Large || r.QuotesURL:
		return fmt.Errorf("harmless, large or quotes_url with kind %q: must be a mutation", r.Kind)
	case r.Atomic:
		return fmt.Errorf("atomic with kind %q: must be a mutation", r.Kind)
	}
	return nil
}

func allRetrySafeties() []effect.Safety {
	return []effect.Safety{effect.Idempotent, effect.ProviderIdempotent, effect.InspectBeforeRetry, effect.ManualOnly}
}

// Match is Classify for a request without header and body.
func (t Table) Match(method, escapedPath, rawQuery string) (Operation, error) {
	return t.Classify(Request{Method: method, Path: escapedPath, Query: rawQuery})
}

// Classify finds the operation of a request. It fails with *PathError or *QueryError.
func (t Table) Classify(req Request) (Operation, error) {
	readings, err := ListPathReadings(req.Path)
	if err != nil {
		return Operation{}, err
	}
	return t.ClassifyReadings(req, readings)
}

// ClassifyReadings is Classify for a caller that has the result of ListPathReadings for the path.
func (t Table) ClassifyReadings(req Request, readings [][]string) (Operation, error) {
	found, err := t.findRouteIndex(req, readings[0])
	if err != nil {
		return Operation{}, err
	}
	op := t.operationAt(found, req)
	for _, r := range readings[1:] {
		i, err := t.findRouteIndex(req, r)
		if err != nil {
			return Operation{}, err
		}
		if other := t.operationAt(i, req); i != found && (op.Fenced() || other.Fenced()) {
			return Operation{}, &PathError{
				Path: req.Path,
				Problem: fmt.Sprintf(
					"is %s for some servers and %s for others, because they differ about encoded characters, //, ; and \\", op.describe(), other.describe()),
			}
		}
	}
	if op.Probe.isSet() {
		op.Segments = t.routes[found].pattern.extractParameters(readings[0], req.Path)
	}
	return op, nil
}

// operationAt takes a result of findRouteIndex.
func (t Table) operationAt(i int, req Request) Operation {
	if i < 0 {
		return defaultOperation(req.Method, req.Path)
	}
	return Operation{Route: t.routes[i].Route}
}

func (o Operation) describe() string {
	if o.Unrecognised {
		return "without a route"
	}
	return fmt.Sprintf("operation %q", o.Name)
}

// findRouteIndex returns the first route that matches, or -1.
func (t Table) findRouteIndex(req Request, path decodedPath) (int, error) {
	for i := range t.routes {
		r := &t.routes[i]
		if !r.matchesMethod(req.Method) || !r.pattern.match(path, nil) {
			continue
		}
		ok, err := matchesQuery(r.Query, req.Query)
		if err != nil {
			return -1, err
		}
		if ok && r.matchesConditions(req, path) {
			return i, nil
		}
	}
	return -1, nil
}

func defaultOperation(method, escapedPath string) Operation {
	path, _ := url.PathUnescape(escapedPath) // ListPathReadings has checked it
	op := Operation{Unrecognised: true, UnmaskedName: method + " " + path}
	op.Route = Route{Name: effect.MaskSecrets(op.UnmaskedName), Kind: Mutation, Safety: effect.ManualOnly}
	if IsSafeMethod(method) {
		op.Kind, op.Safety = Read, ""
	}
	return op
}

func (r *compiledRoute) matchesMethod(method string) bool {
	return len(r.Methods) == 0 || slices.Contains(r.Methods, method) || (method == "HEAD" && slices.Contains(r.Methods, "GET"))
}
