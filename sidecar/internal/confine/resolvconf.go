//go:build linux

package confine

import (
	"net/netip"
	"slices"
	"strings"
)

// resolverConfig is what resolv.conf(5) says.
type resolverConfig struct {
	servers          []netip.Addr
	linkLocalServers []netip.Addr // with a zone; the job cannot reach them
	search           []string     // the domains that a resolver appends to a name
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
			c.addServer(words[1])
		}
	}
	if len(c.servers) == 0 {
		c.addServer("127.0.0.1")
	}
	return c
}

// addServer skips what is no address, as resolvers do. It also skips a server that it has already.
func (c *resolverConfig) addServer(text string) {
	switch server, err := netip.ParseAddr(text); {
	case err != nil:
	case server.Zone() != "":
		c.linkLocalServers = append(c.linkLocalServers, server)
	case server == netip.IPv4Unspecified(): // the kernel sends to loopback
		c.addServer("127.0.0.1")
	case server == netip.IPv6Unspecified():
		c.addServer("::1")
	case !slices.Contains(c.servers, server.Unmap()):
		c.servers = append(c.servers, server.Unmap())
	}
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
