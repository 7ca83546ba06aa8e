//go:build linux

package confine

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

const (
	// lookupTimeout bounds a question to the name servers of the machine.
	lookupTimeout = 5 * time.Second
	// maxQueryBytes is more than a query with one question has.
	maxQueryBytes = 1500
)

// resolverConfig is what resolv.conf(5) says.
type resolverConfig struct {
	servers []netip.Addr
	search  []string // the domains that a resolver appends to a name
}

func parseResolverConfig(text string) resolverConfig {
	var c resolverConfig
	for line := range strings.Lines(strings.ToLower(text)) {
		switch words := strings.Fields(line); {
		case len(words) < 2:
		case words[0] == "search" || words[0] == "domain":
			c.search = nil // the last line counts
			for _, domain := range words[1:] {
				c.search = append(c.search, strings.TrimSuffix(domain, "."))
			}
		case words[0] == "nameserver":
			if server, err := netip.ParseAddr(words[1]); err == nil && server.Zone() == "" {
				c.servers = append(c.servers, server)
			}
		}
	}
	if len(c.servers) == 0 {
		c.servers = []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1})}
	}
	return c
}

// trimSearchDomain returns the same text for all names that a resolver tries for one lookup.
func (c resolverConfig) trimSearchDomain(name string) string {
	name = strings.ToLower(name)
	shortest := name
	for _, domain := range c.search {
		if rest := strings.TrimSuffix(name, "."+domain); len(rest) < len(shortest) {
			shortest = rest
		}
	}
	return shortest
}

// listTries returns the names that a resolver may try in the same lookup as this one.
func (c resolverConfig) listTries(name string) []string {
	short := c.trimSearchDomain(name)
	tries := []string{short}
	for _, domain := range c.search {
		tries = append(tries, short+"."+domain)
	}
	return tries
}

// serveNames is the job's name server. It gives the name of each provider a placeholder, and knows no other.
func (r *relay) serveNames(c net.PacketConn) {
	for {
		query := make([]byte, maxQueryBytes)
		n, from, err := c.ReadFrom(query)
		if err != nil {
			return
		}
		r.running.Go(func() {
			if response, err := r.answerQuery(query[:n]); err == nil {
				_, _ = c.WriteTo(response, from) // the resolver asks again
			}
		})
	}
}

func (r *relay) answerQuery(query []byte) ([]byte, error) {
	var parser dnsmessage.Parser
	header, err := parser.Start(query)
	if err != nil {
		return nil, err
	}
	q, err := parser.Question()
	if err != nil {
		return nil, err
	}
	m := dnsmessage.Message{
		Header:    dnsmessage.Header{ID: header.ID, Response: true, RecursionDesired: header.RecursionDesired, RecursionAvailable: true},
		Questions: []dnsmessage.Question{q},
	}
	name := strings.ToLower(strings.TrimSuffix(q.Name.String(), "."))
	address, found := r.resolveName(name)
	switch {
	case !found:
		m.RCode = dnsmessage.RCodeNameError
	case q.Type == dnsmessage.TypeA:
		m.Answers = []dnsmessage.Resource{{Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: &dnsmessage.AResource{A: address.As4()}}}
	}
	isForAddress := q.Type == dnsmessage.TypeA || q.Type == dnsmessage.TypeAAAA
	if !found && isForAddress && !slices.ContainsFunc(r.explainer.resolver.listTries(name), r.hosts.hasName) {
		r.explainer.explainLookup(name)
	}
	return m.Pack()
}

// resolveName returns the placeholder for the name of a provider.
func (r *relay) resolveName(name string) (netip.Addr, bool) {
	if !r.hosts.hasName(name) {
		return netip.Addr{}, false
	}
	// A pattern for a search domain matches every name that a resolver tries with that domain.
	mayBeATry := !r.hosts.hasExactName(name) && r.explainer.resolver.trimSearchDomain(name) != name
	if mayBeATry {
		_, err := r.lookUpOutside(name + ".")
		if dns, ok := errors.AsType[*net.DNSError](err); ok && dns.IsNotFound {
			return netip.Addr{}, false
		}
	}
	return r.hosts.assignPlaceholder(name)
}

// lookUpOutside asks the resolver of the machine.
func (r *relay) lookUpOutside(name string) ([]netip.Addr, error) {
	ctx, cancel := context.WithTimeout(r.ctx, lookupTimeout)
	defer cancel()
	addresses, err := net.DefaultResolver.LookupNetIP(ctx, "ip", name)
	for i, a := range addresses {
		addresses[i] = a.Unmap()
	}
	return addresses, err
}
