package targets

import (
	"cmp"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/forward"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Server is an address to which a provider leads some scopes.
type Server struct {
	provider string
	scopes   scope.Patterns
	address  string // host:port or the path of a socket, as it is configured
	pattern  string // address for path.Match
	path     string // of an HTTP provider, with a last slash; else empty
}

// NewServer takes a valid URL or alias of a provider.
func NewServer(provider, rawURL string, scopes scope.Patterns) Server {
	scheme, address, _ := strings.Cut(rawURL, "://")
	s := Server{provider: provider, scopes: scopes, address: address}
	if u, err := url.Parse(rawURL); err == nil && strings.HasPrefix(u.Scheme, "http") {
		s.address, s.path = proxy.HostAndPort(u), strings.TrimSuffix(u.Path, "/")+"/"
	}
	if scheme != "unix" && !s.isTemplate() {
		_, s.address, _ = strings.Cut(forward.ConnectURL(s.address), "://")
	}
	s.pattern = strings.ReplaceAll(s.formatTarget(), "[", `\[`)
	return s
}

func (s Server) isTemplate() bool { return strings.Contains(s.address, "{") }

func (s Server) isAnyHost() bool { return s.address == "*" || strings.HasPrefix(s.address, "*:") }

// formatTarget returns the address with a star for each placeholder.
func (s Server) formatTarget() string { return forward.ToWildcards(s.address) }

func (s Server) hasAddress(address string) bool {
	if !strings.Contains(s.pattern, "*") {
		return s.address == address
	}
	isMatch, _ := path.Match(s.pattern, address) // a bad pattern matches nothing
	return isMatch
}

// compareNarrowness orders as the forwarder does: a host decides before a domain, and that before all hosts.
func compareNarrowness(a, b Server) int {
	measure := func(s Server) int {
		if s.isAnyHost() {
			return 0
		}
		return len(strings.ReplaceAll(s.pattern, "*", ""))
	}
	return cmp.Compare(measure(a), measure(b))
}

// listDeciding returns the servers that say which scopes reach a target.
func listDeciding(servers []Server, target Server) []Server {
	var found []Server
	address := target.formatTarget()
	for _, s := range servers {
		if s.hasAddress(address) && strings.HasPrefix(cmp.Or(target.path, "/"), s.path) {
			found = append(found, s)
		}
	}
	if len(found) == 0 {
		return nil
	}
	narrowest := slices.MaxFunc(found, compareNarrowness)
	longest := slices.MaxFunc(found, func(a, b Server) int { return cmp.Compare(len(a.path), len(b.path)) })
	return slices.DeleteFunc(found, func(s Server) bool {
		hasShorterPath := s.path != "" && s.path != longest.path
		return hasShorterPath || compareNarrowness(s, narrowest) < 0
	})
}

// Change compares two configurations by the names in them. It resolves none.
type Change struct {
	former, next []Server
	moves        []move // of the addresses as they are configured
}

// NewChange takes the servers of both configurations.
func NewChange(former, next []Server) Change {
	c := Change{former: former, next: next}
	c.moves = c.listMoves(slices.Concat(former, next))
	return c
}

// CheckLease rejects a change that takes a target from a live lease. The lease would keep it, so it would have two
// owners that neither configuration allows together. A provider for all hosts reserves none.
func (c Change) CheckLease(t ownership.Term) error {
	if err := checkMoves(c.moves, t); err != nil {
		return err
	}
	return checkMoves(c.listMoves(c.expandTemplates(t)), t)
}

func checkMoves(moves []move, t ownership.Term) error {
	for _, m := range moves {
		if err := m.checkLease(t); err != nil {
			return err
		}
	}
	return nil
}

// expandTemplates returns the addresses that the former placeholders stand for under a lease.
func (c Change) expandTemplates(t ownership.Term) []Server {
	var own []Server
	for _, s := range c.former {
		if !s.isTemplate() || !s.scopes.Admit(t.Scope) {
			continue
		}
		if address, err := forward.ExpandURL(s.address, t); err == nil {
			own = append(own, Server{address: address, pattern: address})
		}
	}
	return own
}

// move is a target that a new configuration opens to further scopes.
type move struct {
	target   Server
	from, to []Server
	opener   string // the provider that does so
}

func (c Change) listMoves(targets []Server) []move {
	var moves []move
	for _, target := range targets {
		from, to := listDeciding(c.former, target), listDeciding(c.next, target)
		i := slices.IndexFunc(to, func(s Server) bool { return s.addsScopesTo(from) })
		if i >= 0 && len(from) > 0 {
			moves = append(moves, move{target: target, from: from, to: to, opener: to[i].provider})
		}
	}
	return moves
}

// addsScopesTo reports whether s admits a scope that none of the others leads to the same place.
func (s Server) addsScopesTo(others []Server) bool {
	var known scope.Patterns
	for _, other := range others {
		if other.isTemplate() && other.address != s.address {
			continue
		}
		if len(other.scopes) == 0 {
			return false
		}
		known = append(known, other.scopes...)
	}
	isNew := func(p scope.Pattern) bool {
		return !slices.ContainsFunc(known, func(k scope.Pattern) bool { return scope.Match(k.String(), p.String()) })
	}
	return len(s.scopes) == 0 || slices.ContainsFunc(s.scopes, isNew)
}

func (m move) checkLease(t ownership.Term) error {
	for _, from := range m.from {
		if from.isAnyHost() || !from.scopes.Admit(t.Scope) {
			continue
		}
		own, err := forward.ExpandURL(from.address, t)
		isElsewhere := from.isTemplate() && (err != nil || !m.target.hasAddress(own))
		if isElsewhere || slices.ContainsFunc(m.to, func(to Server) bool { return to.leadsTo(own, t) }) {
			continue
		}
		return fmt.Errorf("provider %q would give %s%s to other scopes, while %s still has it through provider %q",
			m.opener, m.target.address, strings.TrimSuffix(m.target.path, "/"), t.Scope, from.provider)
	}
	return nil
}

func (s Server) leadsTo(address string, t ownership.Term) bool {
	own, err := forward.ExpandURL(s.address, t)
	isSame := !s.isTemplate() || err == nil && own == address
	return isSame && s.scopes.Admit(t.Scope)
}
