package profile

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

// referencePattern matches a URL, or a repository and a file in it. A remark in brackets can follow.
var referencePattern = regexp.MustCompile(`^(https://\S+|[\w.-]+(/[\w.@-]+)+ [^\s(]\S*)( \(.+\))?$`)

// checkSources reports the sources that a reader could not look up.
func (p Profile) checkSources(problems *conffile.Problems) {
	for _, name := range slices.Sorted(maps.Keys(p.Sources)) {
		if text := p.Sources[name]; !referencePattern.MatchString(text) {
			problems.Add("sources."+name, fmt.Errorf("%q: must be an https URL or \"owner/repository path/of/file\", with an optional remark in brackets", text))
		}
	}
}

// expandRouteSources lets token, precondition and probe inherit the source of the route, unless
// they name their own.
func (p Profile) expandRouteSources(problems *conffile.Problems, at string, r *route.Route) {
	own := r.Source
	problems.Add(at+"source", p.expandSourceNames(&r.Source, ""))
	p.expandOutcomeSources(problems, at, r.Outcomes, own)
	if r.Token.Header != "" {
		problems.Add(at+"token.source", p.expandSourceNames(&r.Token.Source, own))
	}
	if len(r.Precondition.OneOf) > 0 {
		problems.Add(at+"precondition.source", p.expandSourceNames(&r.Precondition.Source, own))
	}
	if len(r.Probe.Answers) > 0 {
		problems.Add(at+"probe.source", p.expandSourceNames(&r.Probe.Source, own))
	}
}

func (p Profile) expandOutcomeSources(problems *conffile.Problems, at string, rules route.Outcomes, otherwise string) {
	for i := range rules {
		problems.Add(fmt.Sprintf("%soutcomes[%d].source", at, i), p.expandSourceNames(&rules[i].Source, otherwise))
	}
}

// expandSourceNames replaces the names in source, or in otherwise if source is empty, with their references.
func (p Profile) expandSourceNames(source *string, otherwise string) error {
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
