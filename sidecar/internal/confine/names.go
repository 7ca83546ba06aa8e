//go:build linux

package confine

import (
	"hash/fnv"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

const (
	// maxNamesOfAddress is how many lookups that gave one address are remembered.
	maxNamesOfAddress = 16
	// maxAddresses is how many addresses are remembered at least.
	maxAddresses = 1 << 15
	// maxPlaceholders leaves half of their range free, so that a free address is found quickly.
	maxPlaceholders = 1 << 15
)

// nameBook knows which names have led the job to an address.
type nameBook struct {
	resolver  resolverConfig
	hostname  string
	hostsPath string

	mu            sync.Mutex
	recent, older map[netip.Addr][]jobnet.Name // the latest lookup first; recent becomes older when it is full
	placeholders  map[netip.Addr]string
	hostsFile     map[netip.Addr][]string
	hostsVersion  fs.FileInfo // of hostsFile; nil if there was none
}

func newNameBook(resolver resolverConfig) *nameBook {
	hostname, _ := os.Hostname() // without one, only localhost is this machine
	return &nameBook{
		resolver:     resolver,
		hostname:     strings.ToLower(hostname),
		hostsPath:    "/etc/hosts",
		recent:       map[netip.Addr][]jobnet.Name{},
		placeholders: map[netip.Addr]string{},
	}
}

// rememberLookup notes that a lookup of a host has given these addresses.
func (b *nameBook) rememberLookup(host string, addresses ...netip.Addr) {
	b.rememberSpellings(slices.Compact([]string{host, b.resolver.trimSearchDomain(host)}), addresses)
}

func (b *nameBook) rememberSpellings(spellings []string, addresses []netip.Addr) {
	name := jobnet.Name{Spellings: spellings, IsLookedUp: true, IsForeign: !slices.ContainsFunc(spellings, b.isOfThisMachine)}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, address := range addresses {
		address = address.Unmap()
		others := slices.DeleteFunc(b.listLookupsLocked(address), func(other jobnet.Name) bool { return other.Spellings[0] == spellings[0] })
		if len(b.recent) >= maxAddresses {
			b.older, b.recent = b.recent, map[netip.Addr][]jobnet.Name{}
		}
		b.recent[address] = append([]jobnet.Name{name}, others[:min(len(others), maxNamesOfAddress-1)]...)
	}
}

func (b *nameBook) isOfThisMachine(host string) bool {
	return host == b.hostname || host == "localhost" || strings.HasSuffix(host, ".localhost") // RFC 6761, 6.3
}

// listLookupsLocked returns a copy.
func (b *nameBook) listLookupsLocked(address netip.Addr) []jobnet.Name {
	if names, found := b.recent[address]; found {
		return slices.Clone(names)
	}
	return slices.Clone(b.older[address])
}

// listNames returns what the job may mean by an address, the likeliest first.
func (b *nameBook) listNames(address netip.Addr) (_ []jobnet.Name, isPlaceholder bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if host, found := b.placeholders[address]; found {
		return []jobnet.Name{{Spellings: []string{host}, IsLookedUp: true, IsForeign: true}}, true
	}
	names := b.listLookupsLocked(address)
	for _, host := range b.loadHostsFileLocked()[address] {
		i := slices.IndexFunc(names, func(name jobnet.Name) bool { return name.Spellings[0] == host })
		if i >= 0 { // a resolver daemon has read the same file
			names[i].IsForeign = false
		} else {
			names = append(names, jobnet.Name{Spellings: []string{host}})
		}
	}
	return names, false
}

// describeHost returns the likeliest name of an address, or else the address.
func (b *nameBook) describeHost(address netip.Addr) string {
	names, _ := b.listNames(address)
	if len(names) == 0 || address.IsLoopback() {
		return address.String()
	}
	return names[0].Spellings[0]
}

func (b *nameBook) describeAddress(at netip.AddrPort) string {
	return net.JoinHostPort(b.describeHost(at.Addr()), strconv.Itoa(int(at.Port())))
}

// loadHostsFileLocked reads the file again after a change, because scripts add lines to it.
func (b *nameBook) loadHostsFileLocked() map[netip.Addr][]string {
	now, _ := os.Stat(b.hostsPath) // nil without one
	if b.hostsFile == nil || !isSameVersion(now, b.hostsVersion) {
		b.hostsFile, b.hostsVersion = parseHostsFile(readSetting(b.hostsPath)), now
	}
	return b.hostsFile
}

func isSameVersion(a, b fs.FileInfo) bool {
	if a == nil || b == nil {
		return a == b
	}
	return os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
}

// maxHostBytes is the longest name that DNS allows (RFC 1035, 2.3.4).
const maxHostBytes = 253

// parseHostsFile follows hosts(5). Many clients know localhost without that file. A list that blocks
// advertisements gives one address thousands of names, of which the first count.
func parseHostsFile(text string) map[netip.Addr][]string {
	names := map[netip.Addr][]string{}
	for line := range strings.Lines("127.0.0.1 localhost\n::1 localhost\n" + strings.ToLower(text)) {
		line, _, _ = strings.Cut(line, "#")
		words := strings.Fields(line)
		if len(words) < 2 {
			continue
		}
		address, err := netip.ParseAddr(words[0])
		if err != nil {
			continue
		}
		address = address.Unmap()
		for _, host := range words[1:] {
			host = strings.TrimSuffix(host, ".")
			hasRoom := len(names[address]) < jobnet.MaxNames-maxNamesOfAddress && len(host) <= maxHostBytes
			if hasRoom && !slices.Contains(names[address], host) {
				names[address] = append(names[address], host)
			}
		}
	}
	return names
}

// findPlaceholder returns the address that stands for a name inside the job, in 198.18.0.0/16 (RFC 2544). It is
// derived from the name, because ssh may remember it. isAssigned is false if the address is still free.
func (b *nameBook) findPlaceholder(host string) (_ netip.Addr, isAssigned bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.findPlaceholderLocked(host)
}

func (b *nameBook) findPlaceholderLocked(host string) (_ netip.Addr, isAssigned bool) {
	hash := fnv.New32a()
	hash.Write([]byte(host))
	for n := uint16(hash.Sum32()); ; n++ {
		address := netip.AddrFrom4([4]byte{198, 18, byte(n >> 8), byte(n)})
		if owner, isTaken := b.placeholders[address]; !isTaken || owner == host {
			return address, isTaken
		}
	}
}

// assignPlaceholder returns false if the job has used too many names.
func (b *nameBook) assignPlaceholder(host string) (netip.Addr, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	address, isAssigned := b.findPlaceholderLocked(host)
	if !isAssigned && len(b.placeholders) >= maxPlaceholders {
		return netip.Addr{}, false
	}
	b.placeholders[address] = host
	return address, true
}
