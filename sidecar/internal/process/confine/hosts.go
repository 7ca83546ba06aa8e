//go:build linux

package confine

import (
	"hash/fnv"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Hold is how the job reaches the providers of one scope under their real names.
type Hold struct {
	Hosts []string // host:port, *.domain:port or *:port
	Proxy string   // the address of the sidecar that takes CONNECT requests for them
	Key   string   // secret
}

// providerHost is one entry of Hold.Hosts.
type providerHost struct {
	name string // may be "*", or begin with "*."
	port uint16
	hold *Hold
}

func (h providerHost) isPattern() bool { return strings.HasPrefix(h.name, "*") }

func (h providerHost) matchesName(name string) bool {
	if h.isPattern() {
		return strings.HasSuffix(name, h.name[1:])
	}
	return name == h.name
}

// hostTable knows which names and addresses lead to providers.
type hostTable struct {
	hosts []providerHost          // in the order of the scopes
	file  map[netip.Addr][]string // /etc/hosts

	mu           sync.Mutex
	placeholders map[netip.Addr]string
}

func newHostTable(holds []Hold, hostsFile string) *hostTable {
	t := &hostTable{file: parseHostsFile(hostsFile), placeholders: map[netip.Addr]string{}}
	for i := range holds {
		for _, text := range holds[i].Hosts {
			name, digits, _ := net.SplitHostPort(text)
			if port, err := strconv.ParseUint(digits, 10, 16); err == nil {
				t.hosts = append(t.hosts, providerHost{name, uint16(port), &holds[i]})
			}
		}
	}
	return t
}

// parseHostsFile follows hosts(5). Many clients know localhost without that file.
func parseHostsFile(text string) map[netip.Addr][]string {
	names := map[netip.Addr][]string{}
	for line := range strings.Lines("127.0.0.1 localhost\n::1 localhost\n" + strings.ToLower(text)) {
		line, _, _ = strings.Cut(line, "#")
		words := strings.Fields(line)
		if len(words) < 2 {
			continue
		}
		if address, err := netip.ParseAddr(words[0]); err == nil {
			names[address] = append(names[address], words[1:]...)
		}
	}
	return names
}

// findHold returns the first hold with a provider at this name and port, or nil. One that has the very
// name comes before any pattern, because its provider may have checks.
func (t *hostTable) findHold(name string, port uint16) *Hold {
	var byPattern *Hold
	for _, h := range t.hosts {
		switch {
		case h.port != port || !h.matchesName(name):
		case !h.isPattern():
			return h.hold
		case byPattern == nil:
			byPattern = h.hold
		}
	}
	return byPattern
}

// hasExactHost reports whether a provider has this very name and port.
func (t *hostTable) hasExactHost(name string, port uint16) bool {
	return slices.ContainsFunc(t.hosts, func(h providerHost) bool { return h.name == name && h.port == port })
}

// hasName reports whether a provider has this name, at any port.
func (t *hostTable) hasName(name string) bool {
	return slices.ContainsFunc(t.hosts, func(h providerHost) bool { return h.matchesName(name) })
}

func (t *hostTable) hasExactName(name string) bool {
	return slices.ContainsFunc(t.hosts, func(h providerHost) bool { return h.name == name })
}

// listServices returns the sockets that the providers need, with these name servers. It returns none if
// there is no provider.
func (t *hostTable) listServices(nameServers []netip.Addr) []service {
	var out []service
	add := func(network string, address netip.Addr, port uint16) {
		if s := (service{network, netip.AddrPortFrom(address, port)}); !slices.Contains(out, s) {
			out = append(out, s)
		}
	}
	for _, h := range t.hosts {
		local := t.findLoopbackAddresses(h)
		for _, address := range local {
			add("tcp", address, h.port)
		}
		if len(local) > 0 {
			continue
		}
		add("tcp", netip.IPv4Unspecified(), h.port)
		for _, server := range nameServers {
			add("udp", server, dnsPort)
		}
	}
	return out
}

// findLoopbackAddresses returns none for a pattern, which leaves the job's loopback to the job.
func (t *hostTable) findLoopbackAddresses(h providerHost) []netip.Addr {
	var out []netip.Addr
	if address, err := netip.ParseAddr(h.name); err == nil {
		out = append(out, address)
	}
	for address, names := range t.file {
		if slices.Contains(names, h.name) {
			out = append(out, address)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return slices.DeleteFunc(out, func(a netip.Addr) bool { return !a.IsLoopback() })
}

// maxPlaceholders leaves half of their range free, so that a free address is found quickly.
const maxPlaceholders = 1 << 15

// assignPlaceholder returns the address that a name has inside the job, in 198.18.0.0/16. It is derived from
// the name, because ssh may remember it. It returns false if the job has used too many names.
func (t *hostTable) assignPlaceholder(name string) (netip.Addr, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	hash := fnv.New32a()
	hash.Write([]byte(name))
	for n := uint16(hash.Sum32()); ; n++ {
		address := netip.AddrFrom4([4]byte{198, 18, byte(n >> 8), byte(n)})
		owner, isTaken := t.placeholders[address]
		if !isTaken && len(t.placeholders) >= maxPlaceholders {
			return netip.Addr{}, false
		}
		if !isTaken || owner == name {
			t.placeholders[address] = name
			return address, true
		}
	}
}

// describeAddress returns the name behind a placeholder, and any other address as text.
func (t *hostTable) describeAddress(address netip.Addr) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if name, ok := t.placeholders[address]; ok {
		return name
	}
	return address.String()
}
