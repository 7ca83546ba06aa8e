package lookup

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"sync"
)

// maxDemoted bounds an Order, because the addresses of a name can change for ever.
const maxDemoted = 64

// Order says in which order a Dialer tries the addresses of a name that stands for several replicas. A replica
// can accept connections and do no work, so a dial alone would never get past it. An Order remembers addresses
// and not positions, because a name server may shuffle its response. The zero value is ready for use.
type Order struct {
	mu sync.Mutex
	// demoted holds host:port of each demoted address, with the most recent one last.
	demoted []string
}

// Demote puts the remote address of a connection behind all others.
func (o *Order) Demote(remote net.Addr) {
	address := remote.String()
	o.mu.Lock()
	defer o.mu.Unlock()
	o.demoted = slices.DeleteFunc(o.demoted, func(a string) bool { return a == address })
	o.demoted = append(o.demoted, address)
	if len(o.demoted) > maxDemoted {
		o.demoted = o.demoted[1:]
	}
}

// sortAddresses returns a sorted copy. Addresses that were never demoted come first, in the resolver's order.
func (o *Order) sortAddresses(addresses []netip.Addr, port string) []netip.Addr {
	o.mu.Lock()
	defer o.mu.Unlock()
	rank := func(a netip.Addr) int { return slices.Index(o.demoted, net.JoinHostPort(a.String(), port)) }
	sorted := slices.Clone(addresses)
	slices.SortStableFunc(sorted, func(a, b netip.Addr) int { return cmp.Compare(rank(a), rank(b)) })
	return sorted
}
