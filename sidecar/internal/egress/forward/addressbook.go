package forward

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const (
	// addressLifetime is how long the addresses of the providers at one port are remembered.
	addressLifetime = 30 * time.Second
	// lookupTimeout bounds the lookups that a connection waits for before it has a provider.
	lookupTimeout = 2 * time.Second
	// maxLookups is how many of them run at a time.
	maxLookups = 32
)

// addressBook knows which listed hosts have an address. It serves jobs that dial an address without a lookup.
type addressBook struct {
	providers *providerTable
	clock     clock.Clock
	lookUp    func(ctx context.Context, host string) ([]netip.Addr, error)
	ports     map[int]*portAddresses // never changes
}

type portAddresses struct {
	hosts []string

	mu        sync.Mutex // held during the lookups
	expires   boottime.Instant
	addresses [][]netip.Addr // of each of hosts
	byAddress map[netip.Addr][]string
}

func newAddressBook(t *providerTable, c clock.Clock) *addressBook {
	b := &addressBook{providers: t, clock: c, lookUp: lookUpHost, ports: map[int]*portAddresses{}}
	for port, providers := range t.byPort {
		var hosts []string
		for _, p := range providers {
			if host, _ := p.splitTarget(); p.hasResolvableHost() {
				hosts = append(hosts, host)
			}
		}
		slices.Sort(hosts)
		hosts = slices.Compact(hosts)
		b.ports[port] = &portAddresses{hosts: hosts, addresses: make([][]netip.Addr, len(hosts))}
	}
	return b
}

// hasResolvableHost reports whether the provider has a name that the sidecar resolves itself.
func (p Provider) hasResolvableHost() bool {
	host, _ := p.splitTarget()
	return !p.isPattern() && !isAddress(host) && p.HTTPProxy == nil
}

// listHosts returns the names of the providers at an address and port.
func (b *addressBook) listHosts(at netip.AddrPort) []string {
	port := b.ports[int(at.Port())]
	if port == nil {
		return nil
	}
	port.mu.Lock()
	defer port.mu.Unlock()
	if !b.clock.Boot().Before(port.expires) {
		b.refreshLocked(port)
	}
	return port.byAddress[at.Addr()]
}

// refreshLocked keeps the former addresses of a name whose lookup fails.
func (b *addressBook) refreshLocked(port *portAddresses) {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	var lookups errgroup.Group
	lookups.SetLimit(maxLookups)
	for i, host := range port.hosts {
		lookups.Go(func() error {
			if found, err := b.lookUp(ctx, host); err == nil {
				port.addresses[i] = found
			}
			return nil
		})
	}
	_ = lookups.Wait() // none returns an error
	port.byAddress = map[netip.Addr][]string{}
	for i, host := range port.hosts {
		for _, address := range port.addresses[i] {
			port.byAddress[address] = append(port.byAddress[address], host)
		}
	}
	port.expires = b.clock.Boot().Add(addressLifetime)
}

// hasAddress reports whether a name leads to an address.
func (b *addressBook) hasAddress(ctx context.Context, host string, address netip.Addr) bool {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	found, _ := b.lookUp(ctx, host) // a name that does not resolve has no address
	return slices.Contains(found, address)
}

func lookUpHost(ctx context.Context, host string) ([]netip.Addr, error) {
	addresses, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	for i, a := range addresses {
		addresses[i] = a.Unmap()
	}
	return addresses, err
}

// readAddress returns a reading for each listed name of an address, and none if host is a name.
func (b *addressBook) readAddress(holds []ownership.Term, host string, port int) []reading {
	address, err := netip.ParseAddr(host)
	if err != nil {
		return nil
	}
	names := b.listHosts(netip.AddrPortFrom(address, uint16(port)))
	readings := make([]reading, len(names))
	for i, name := range names {
		readings[i] = b.providers.chooseProvider(holds, []string{name}, port)
	}
	return readings
}
