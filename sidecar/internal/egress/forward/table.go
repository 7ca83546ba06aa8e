package forward

import (
	"cmp"
	"fmt"
	"math"
	"net"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// providerTable finds the provider of a host and port. The cost does not grow with the number of providers,
// and their order in the configuration decides nothing.
type providerTable struct {
	all       []Provider                    // with connect:// URLs; without those of templated
	byHost    map[string]map[int][]Provider // by host, *.domain or *, and then by port; 0 stands for every port
	byPort    map[int][]Provider            // those that name a host or a domain
	reserved  []reservation                 // of templated
	templated []Provider                    // whose address depends on the scope
}

// newProviderTable leaves out the providers that have no address on the network.
func newProviderTable(providers []Provider) *providerTable {
	t := &providerTable{byHost: map[string]map[int][]Provider{}, byPort: map[int][]Provider{}}
	for _, p := range providers {
		address, isTCP := strings.CutPrefix(p.URL, "tcp://")
		switch {
		case p.isForConnect():
			t.addProvider(p)
		case !isTCP || p.Take != nil:
		case placeholder.MatchString(address):
			t.addTemplated(p, address)
		default:
			t.addProvider(p.withOneAddress(address))
		}
	}
	return t
}

func (t *providerTable) addProvider(p Provider) {
	t.all = append(t.all, p)
	host, port := p.splitTarget()
	if t.byHost[host] == nil {
		t.byHost[host] = map[int][]Provider{}
	}
	t.byHost[host][port] = append(t.byHost[host][port], p)
	if !p.isAnyHost() {
		t.byPort[port] = append(t.byPort[port], p)
	}
}

// withOneAddress returns a tcp:// provider with a connect:// URL.
func (p Provider) withOneAddress(address string) Provider {
	p.template = p.URL
	p.URL, p.anyAddress = ConnectURL(address), true
	return p
}

// listTemplated returns the providers whose address depends on the scope, with the addresses for these holds.
func (t *providerTable) listTemplated(holds []ownership.Term) []match {
	var out []match
	for _, p := range t.templated {
		for i := range holds {
			if !p.Scopes.Admit(holds[i].Scope) {
				continue
			}
			if _, address, err := p.dialAddress(holds[i]); err == nil { // openListeners logs the error
				out = append(out, match{provider: p.withOneAddress(address), hold: &holds[i]})
			}
		}
	}
	return out
}

// match is a provider that a host leads to.
type match struct {
	provider Provider
	host     string          // the spelling that has matched
	hold     *ownership.Term // the first that may use the provider; nil if it is for other scopes
}

// listMatches returns the providers that have one of the spellings of a host, the one that decides first.
func (t *providerTable) listMatches(holds []ownership.Term, spellings []string, port int) []match {
	var matches []match
	templated := t.listTemplated(holds)
	for _, host := range spellings {
		for _, pattern := range listPatterns(host) {
			for _, p := range slices.Concat(t.byHost[pattern][port], t.byHost[pattern][0]) {
				matches = append(matches, match{provider: p, host: host, hold: findHold(holds, p)})
			}
		}
		for _, m := range templated {
			if m.provider.target() == net.JoinHostPort(host, strconv.Itoa(port)) {
				m.host = host
				matches = append(matches, m)
			}
		}
		matches = append(matches, t.listReserved(host, port)...)
	}
	slices.SortStableFunc(matches, compareMatches)
	return matches
}

// reservation is the hosts that a provider has for some scope, by a placeholder.
type reservation struct {
	pattern  string   // of host:port, for path.Match
	provider Provider // as a pattern of its domain
}

// addTemplated reserves nothing without a fixed domain and port, because that would take the hosts of others.
func (t *providerTable) addTemplated(p Provider, address string) {
	t.templated = append(t.templated, p)
	pattern := ToWildcards(address)
	if _, domain, hasDomain := strings.Cut(pattern[strings.LastIndex(pattern, "*"):], "."); hasDomain {
		t.reserved = append(t.reserved, reservation{pattern: pattern, provider: p.withOneAddress("*." + domain)})
	}
}

// listReserved returns the reservations of a host. Each counts as a provider that is for other scopes.
func (t *providerTable) listReserved(host string, port int) (matches []match) {
	if len(t.reserved) == 0 {
		return nil
	}
	address := net.JoinHostPort(host, strconv.Itoa(port))
	for _, r := range t.reserved {
		if isMatch, _ := path.Match(r.pattern, address); isMatch { // a bad pattern matches nothing
			matches = append(matches, match{provider: r.provider, host: host})
		}
	}
	return matches
}

// listPeers returns the other fenced providers that are as narrow as m.
func (m match) listPeers(matches []match) (peers []Provider) {
	for _, other := range matches {
		p := other.provider
		if p.Name != m.provider.Name && p.narrowness() == m.provider.narrowness() && !p.ReadOnly {
			peers = append(peers, p)
		}
	}
	return peers
}

// hasDomainOfOthers reports whether some hosts are kept from these holds, and the sidecar cannot list their addresses.
func (t *providerTable) hasDomainOfOthers(holds []ownership.Term) bool {
	isOfOthers := func(p Provider) bool { return p.isPattern() && !p.isAnyHost() && findHold(holds, p) == nil }
	return len(t.reserved) > 0 || slices.ContainsFunc(t.all, isOfOthers)
}

// hasHTTPProvider reports whether an HTTP provider has this host:port.
func (t *providerTable) hasHTTPProvider(address string) bool {
	host, port, err := parseConnectTarget(address)
	return err == nil && slices.ContainsFunc(t.byHost[host][port], func(p Provider) bool { return p.isOfHTTP })
}

// listOwnByHost returns the providers that the holds may use at any port of a host.
func (t *providerTable) listOwnByHost(holds []ownership.Term, host string) []Provider {
	var own []Provider
	for _, pattern := range listPatterns(host) {
		for _, providers := range t.byHost[pattern] {
			own = append(own, providers...)
		}
	}
	own = slices.DeleteFunc(own, func(p Provider) bool { return findHold(holds, p) == nil })
	for _, m := range t.listTemplated(holds) {
		if listed, _ := m.provider.splitTarget(); listed == host {
			own = append(own, m.provider)
		}
	}
	return own
}

// listPatterns returns each way in which a provider can name a host.
func listPatterns(host string) []string {
	patterns := []string{host, "*"}
	if isAddress(host) {
		return patterns
	}
	for i, c := range host {
		if c == '.' {
			patterns = append(patterns, "*"+host[i:])
		}
	}
	return patterns
}

func findHold(holds []ownership.Term, p Provider) *ownership.Term {
	for i := range holds {
		if p.Scopes.Admit(holds[i].Scope) {
			return &holds[i]
		}
	}
	return nil
}

// compareMatches puts the narrower provider first.
func compareMatches(a, b match) int {
	return cmp.Or(cmp.Compare(b.provider.narrowness(), a.provider.narrowness()), compareEquallyNarrow(a, b))
}

// compareEquallyNarrow puts a provider first that the holds may use, and then the stricter one.
func compareEquallyNarrow(a, b match) int {
	return cmp.Or(
		trueFirst(a.isOwn(), b.isOwn()),
		cmp.Compare(b.provider.strictness(), a.provider.strictness()),
		trueFirst(a.provider.URL != anyHostURL, b.provider.URL != anyHostURL),
		cmp.Compare(a.provider.Name, b.provider.Name),
	)
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

func (m match) isOwn() bool { return m.hold != nil }

// isAnyHostOfOthers is for a provider that allows other scopes all hosts. That reserves none for them.
func (m match) isAnyHostOfOthers() bool { return !m.isOwn() && m.provider.isAnyHost() }

// narrowness puts a name before an address, that before a domain, and a longer domain before a shorter one.
func (p Provider) narrowness() int {
	host, _ := p.splitTarget()
	switch {
	case p.isPattern():
		return len(host)
	case isAddress(host):
		return math.MaxInt - 1
	}
	return math.MaxInt
}

// strictness is higher for a provider that the sidecar checks more closely. One that takes no raw connection
// is below one that does: who lists the same host as both has allowed raw connections.
func (p Provider) strictness() int {
	switch {
	case p.ReadOnly:
		return 0
	case p.SkippedCheck != "":
		return 1
	case p.Take == nil && p.isOfHTTP:
		return 2
	case p.Take == nil:
		return 3
	}
	return 4
}

// check returns why the holds may not connect to the provider, or nil.
func (m match) check(holds []ownership.Term) *gate.Refusal {
	if !m.isOwn() {
		return &gate.Refusal{Code: gate.CodeWrongScope, Detail: fmt.Sprintf("provider %q is not for %s", m.provider.Name, holds[0].Scope)}
	}
	if m.provider.SkippedCheck != "" {
		return &gate.Refusal{
			Code: gate.CodeRouteDenied,
			Detail: "the sidecar cannot read TLS to provider " + m.provider.Name + ", and would skip " + m.provider.SkippedCheck +
				". Set `intercept: true` for it, or use its base URL",
		}
	}
	return nil
}
