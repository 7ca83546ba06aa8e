package forward

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/transport/lookup"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const (
	// addressLifetime is how long the addresses of the providers at one port are used without a new lookup.
	addressLifetime = 30 * time.Second
	// unresolvedLifetime is that time while a name is unresolved, because connections may be refused for it.
	unresolvedLifetime = 5 * time.Second
	// maxLookups is how many names are looked up at a time.
	maxLookups = 64
)

// addressBook knows which listed hosts have an address. It serves jobs that dial an address without a lookup.
// Such a job waits for the lookups, however slow they are: without them, connect://* would take the address of
// a host that is listed for another scope.
type addressBook struct {
	providers *providerTable
	resolver  *hostResolver
	clock     clock.Clock
	ports     map[int]*portAddresses // never changes
}

type portAddresses struct {
	hosts []string

	mu         sync.Mutex // held during the lookups
	expires    boottime.Instant
	byAddress  map[netip.Addr][]string
	unresolved map[family][]string
}

func newAddressBook(t *providerTable, r *hostResolver, c clock.Clock) *addressBook {
	b := &addressBook{providers: t, resolver: r, clock: c, ports: map[int]*portAddresses{}}
	for port, providers := range t.byPort {
		b.ports[port] = &portAddresses{hosts: listResolvableHosts(providers)}
	}
	return b
}

func listResolvableHosts(providers []Provider) (hosts []string) {
	for _, p := range providers {
		host, _ := p.splitTarget()
		if p.hasResolvableHost() {
			hosts = append(hosts, host)
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// hasResolvableHost reports whether the provider has a name that the sidecar resolves itself.
func (p Provider) hasResolvableHost() bool {
	host, _ := p.splitTarget()
	return !p.isPattern() && !isAddress(host) && p.HTTPProxy == nil
}

// listHosts returns the names of the providers at an address and port. It also returns the unresolved names at
// that port: no name server has ever responded for them, so each may have the address.
func (b *addressBook) listHosts(at netip.AddrPort) (hosts, unresolved []string) {
	port := b.ports[int(at.Port())]
	if port == nil {
		return nil, nil
	}
	port.mu.Lock()
	defer port.mu.Unlock()
	if !b.clock.Boot().Before(port.expires) {
		b.refreshLocked(port)
	}
	return port.byAddress[at.Addr()], port.unresolved[familyOf(at.Addr())]
}

func (b *addressBook) refreshLocked(port *portAddresses) {
	found := b.resolver.resolveHosts(port.hosts)
	port.byAddress = map[netip.Addr][]string{}
	port.unresolved = map[family][]string{}
	lifetime := addressLifetime
	for i, host := range port.hosts {
		for _, f := range listFamilies() {
			addresses, isResolved := found[i][f]
			if !isResolved {
				port.unresolved[f] = append(port.unresolved[f], host)
				lifetime = unresolvedLifetime
			}
			for _, address := range addresses {
				port.byAddress[address] = append(port.byAddress[address], host)
			}
		}
	}
	port.expires = b.clock.Boot().Add(lifetime)
}

// hasAddress reports whether a name leads to an address.
func hasAddress(ctx context.Context, host string, address netip.Addr) bool {
	found, _ := lookup.Addresses(ctx, string(familyOf(address)), host) // a name that does not resolve has no address
	return slices.Contains(found, address)
}

// addAddressReadings adds a reading for each listed name of an address, and none if host is a name.
func (b *addressBook) addAddressReadings(readings []reading, holds []ownership.Term, host string, port int) []reading {
	address, err := netip.ParseAddr(host)
	if err != nil {
		return readings
	}
	at := netip.AddrPortFrom(address, uint16(port))
	names, unresolved := b.listHosts(at)
	for _, name := range names {
		readings = append(readings, b.providers.chooseProvider(holds, []string{name}, port))
	}
	return b.providers.addUnresolvedRefusal(readings, holds, at, unresolved)
}

// addUnresolvedRefusal adds a refusal if the readings would allow more than one of the unresolved names does.
func (t *providerTable) addUnresolvedRefusal(readings []reading, holds []ownership.Term, at netip.AddrPort, unresolved []string) []reading {
	if len(unresolved) == 0 {
		return readings
	}
	chosen := findStrictest(readings)
	if !chosen.isAllowed() {
		return readings
	}
	for _, host := range unresolved {
		possible := t.chooseProvider(holds, []string{host}, int(at.Port()))
		if compareChecks(possible, chosen) < 0 {
			chosen.refused = &gate.Refusal{
				Code: gate.CodeProviderUnreachable,
				Detail: fmt.Sprintf(
					"%s may be the listed host %s, for which no name server has responded yet. Check the name servers of the sidecar's machine", at, host),
			}
			return append(readings, chosen)
		}
	}
	return readings
}
