package forward

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const unixScheme = "unix://"

// socketTable finds the provider of a unix socket that a confined job has dialled.
type socketTable struct {
	patterns  []string              // of all, for filepath.Glob
	byPath    map[string][]Provider // without those of templated
	templated []Provider            // whose path depends on the scope
}

func newSocketTable(providers []Provider) *socketTable {
	t := &socketTable{byPath: map[string][]Provider{}}
	for _, p := range providers {
		path, isUnix := strings.CutPrefix(p.URL, unixScheme)
		if !isUnix {
			continue
		}
		t.patterns = append(t.patterns, p.socketPattern())
		if placeholder.MatchString(path) {
			t.templated = append(t.templated, p)
		} else {
			t.byPath[path] = append(t.byPath[path], p)
		}
	}
	return t
}

// socketPattern matches the path of a unix:// provider for every scope.
func (p Provider) socketPattern() string {
	return ToWildcards(jobnet.EscapePattern(strings.TrimPrefix(p.URL, unixScheme)))
}

// socketMatch is a provider that leads to a socket for some scope.
type socketMatch struct {
	match
	path string
}

// listMatches returns the providers that have one of the paths of a socket, the one that decides first.
func (t *socketTable) listMatches(holds []ownership.Term, paths []string) []socketMatch {
	var matches []socketMatch
	for _, path := range paths {
		for _, p := range t.byPath[path] {
			matches = append(matches, socketMatch{match{provider: p, hold: findHold(holds, p)}, path})
		}
		for _, p := range t.templated {
			if isMatch, _ := filepath.Match(p.socketPattern(), path); isMatch { // the pattern is valid
				matches = append(matches, socketMatch{match{provider: p, hold: findHoldWithPath(holds, p, path)}, path})
			}
		}
	}
	slices.SortFunc(matches, func(a, b socketMatch) int { return compareEquallyNarrow(a.match, b.match) })
	return matches
}

// findHoldWithPath returns the first hold for which the placeholders of a provider give this path, or nil.
func findHoldWithPath(holds []ownership.Term, p Provider, path string) *ownership.Term {
	for i := range holds {
		_, own, err := p.dialAddress(holds[i])
		if err == nil && own == path && p.Scopes.Admit(holds[i].Scope) {
			return &holds[i]
		}
	}
	return nil
}

// chooseDestination takes the configured paths that lead to one socket. There is at least one.
func (t *socketTable) chooseDestination(holds []ownership.Term, paths []string) (destination, *gate.Refusal) {
	w := destination{hold: holds[0], network: "unix", address: paths[0]}
	matches := t.listMatches(holds, paths)
	if len(matches) == 0 { // the run has its patterns from the sidecar before a restart
		return w, &gate.Refusal{Code: gate.CodeRouteDenied, Detail: "no provider has this socket any more. Start the job again"}
	}
	m := matches[0]
	w.provider, w.address = m.provider, m.path
	if refused := m.check(holds); refused != nil {
		return w, refused
	}
	w.hold = *m.hold
	for _, other := range matches[1:] {
		isForAllItsScopes := !placeholder.MatchString(other.provider.URL)
		if !other.provider.ReadOnly && (other.isOwn() || isForAllItsScopes) {
			w.peers = append(w.peers, other.provider)
		}
	}
	return w, nil
}
