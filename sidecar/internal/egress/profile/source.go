package profile

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/conffile"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

// reference matches a URL, or a repository and a file in it. A remark in brackets can follow.
var reference = regexp.MustCompile(`^(https://\S+|[\w.-]+(/[\w.@-]+)+ [^\s(]\S*)( \(.+\))?$`)

// checkSources reports the sources that a reader could not look up.
func (p Profile) checkSources(problems *conffile.Problems) {
	for _, name := range slices.Sorted(maps.Keys(p.Sources)) {
		if text := p.Sources[name]; !reference.MatchString(text) {
			problems.Add("sources."+name, fmt.Errorf("%q: must be an https URL or \"owner/repository path/of/file\", with an optional remark in brackets", text))
		}
	}
}

// citeRoute writes out the sources of a route. What the route says of its
// token, precondition and probe has the route's unless it names another.
func (p Profile) citeRoute(problems *conffile.Problems, at string, r *route.Route) {
	own := r.Source
	problems.Add(at+"source", p.cite(&r.Source, ""))
	p.citeOutcomes(problems, at, r.Outcomes, own)
	if r.Token.Header != "" {
		problems.Add(at+"token.source", p.cite(&r.Token.Source, own))
	}
	if len(r.Precondition.OneOf) > 0 {
		problems.Add(at+"precondition.source", p.cite(&r.Precondition.Source, own))
	}
	if len(r.Probe.Answers) > 0 {
		problems.Add(at+"probe.source", p.cite(&r.Probe.Source, own))
	}
}

func (p Profile) citeOutcomes(problems *conffile.Problems, at string, rules route.Outcomes, otherwise string) {
	for i := range rules {
		problems.Add(fmt.Sprintf("%soutcomes[%d].source", at, i), p.cite(&rules[i].Source, otherwise))
	}
}

// cite replaces the names in source, or in otherwise if source is empty, with their references.
func (p Profile) cite(source *string, otherwise string) error {
	var references []string
	for name := range strings.SplitSeq(cmp.Or(*source, otherwise), ",") {
		name = strings.TrimSpace(name)
		text, known := p.Sources[name]
		if !known {
			return fmt.Errorf("%q: must be a name under sources", name)
		}
		references = append(references, text)
	}
	*source = strings.Join(references, "; ")
	return nil
}
