package profile

import (
	"embed"
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/errorform"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

//go:embed providers/*.yaml
var files embed.FS

// Profile is what is known of one kind of provider.
type Profile struct {
	Name    string            `config:"name"`
	Title   string            `config:"title"`
	Sources map[string]string `config:"sources"` // documents, by the names that facts use
	Signed  []route.Signature `config:"signed"`  // requests that have one must arrive as they were sent
	Limits  Limits            `config:"limits"`
	Routes  []route.Route     `config:"routes"`

	// Domains has the hosts of the vendor. Only there is a route atomic, because a compatible service may not
	// promise that. Without domains, the protocol promises it.
	Domains []string `config:"domains"`

	Redirect Redirect       `config:"redirect"` // Routes has both forms of each route
	Prefixes Prefixes       `config:"prefixes"` // Routes has a copy of each route for each of them
	Outcomes route.Outcomes `config:"outcomes"` // rules for the responses to all mutations, see route.Outcome
	Refusals errorform.Form `config:"refusals"` // how its clients expect an error, see package errorform
}

// Limits is how a provider reports a rate limit or overload, if not with 429.
type Limits struct {
	Status int    `config:"status"` // of a response to a request that was not begun; 0: none is sure
	Source string `config:"source"`
}

// Names lists the profiles, sorted.
func Names() []string {
	entries, err := files.ReadDir("providers")
	if err != nil {
		panic("profile: " + err.Error()) // it is embedded
	}
	var out []string
	for _, e := range entries {
		out = append(out, strings.TrimSuffix(e.Name(), ".yaml"))
	}
	return out
}

// Load returns a profile with its source names expanded. The error for an unknown name lists the
// known ones.
func Load(name string) (Profile, error) {
	if !slices.Contains(Names(), name) {
		return Profile{}, fmt.Errorf("profile %q: must be one of %s", name, strings.Join(Names(), ", "))
	}
	text, err := files.ReadFile("providers/" + name + ".yaml")
	if err != nil {
		return Profile{}, fmt.Errorf("profile %q: %w", name, err)
	}
	p, err := Parse(text)
	if err != nil {
		return Profile{}, fmt.Errorf("profile %q: %w", name, err)
	}
	return p, nil
}

// Parse reads the text of a profile.
func Parse(text []byte) (Profile, error) {
	var p Profile
	if err := conffile.Parse(&p, text); err != nil {
		return Profile{}, err
	}
	if _, err := route.Compile(p.Routes); err != nil {
		return Profile{}, err
	}
	if err := p.Outcomes.Check(); err != nil {
		return Profile{}, err
	}
	var problems conffile.Problems
	p.checkSources(&problems)
	for i := range p.Signed {
		problems.Add(fmt.Sprintf("signed[%d].source", i), p.expandSourceNames(&p.Signed[i].Source, ""))
	}
	if p.Limits.Status != 0 {
		problems.Add("limits.source", p.expandSourceNames(&p.Limits.Source, ""))
	}
	p.expandOutcomeSources(&problems, "", p.Outcomes, "")
	for i := range p.Routes {
		p.expandRouteSources(&problems, fmt.Sprintf("routes[%d].", i), &p.Routes[i])
	}
	if p.Redirect != (Redirect{}) {
		problems.Add("redirect.source", p.expandSourceNames(&p.Redirect.Source, ""))
		var err error
		p.Routes, err = p.Redirect.addRedirectedRoutes(p.Routes)
		problems.Add("redirect", err)
	}
	if len(p.Prefixes.Paths) > 0 {
		problems.Add("prefixes.source", p.expandSourceNames(&p.Prefixes.Source, ""))
		var err error
		p.Routes, err = p.Prefixes.addPrefixedRoutes(p.Routes)
		problems.Add("prefixes.paths", err)
	}
	return p, problems.Err()
}

// ListRoutesAt returns the routes for a provider at a host.
func (p Profile) ListRoutesAt(host string) []route.Route {
	host = "." + strings.TrimSuffix(strings.ToLower(host), ".")
	isOfVendor := slices.ContainsFunc(p.Domains, func(domain string) bool { return strings.HasSuffix(host, "."+domain) })
	if isOfVendor || len(p.Domains) == 0 {
		return p.Routes
	}
	routes := slices.Clone(p.Routes)
	for i := range routes {
		routes[i].Atomic = false
	}
	return routes
}
