package nodeapi

import (
	"net"
	"net/netip"
	"slices"
	"sync"
)

// maxHandshakes bounds the handshakes under way. After an outage everybody comes
// at once: those beyond it are sent away at no cost and come back with jitter,
// instead of all of them being too slow (FC-41).
const maxHandshakes = 256

// handshakes are the connections whose handshake is under way, oldest first. When all places are
// taken, an address with many of them gives one to an address with fewer.
type handshakes struct {
	mu    sync.Mutex
	conns []handshake
}

type handshake struct {
	net.Conn
	from string
}

// begin takes a place for a connection, and reports whether it got one. If it took the place of
// another connection, that one is closed.
func (h *handshakes) begin(c net.Conn) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	from := network(c.RemoteAddr())
	if len(h.conns) >= maxHandshakes {
		i := h.surplus(from)
		if i < 0 {
			return false
		}
		h.conns[i].Close()
		h.conns = slices.Delete(h.conns, i, i+1)
	}
	h.conns = append(h.conns, handshake{c, from})
	return true
}

// surplus returns the index of the oldest handshake of the address that has the most, or -1 if
// that would have no more than the other one afterwards.
func (h *handshakes) surplus(from string) int {
	has := map[string]int{}
	for _, c := range h.conns {
		has[c.from]++
	}
	most := 0
	for i, c := range h.conns {
		if has[c.from] > has[h.conns[most].from] {
			most = i
		}
	}
	if has[h.conns[most].from] <= has[from]+1 {
		return -1
	}
	return most
}

// end gives the place of a connection back. It returns false if another one has taken it.
func (h *handshakes) end(c net.Conn) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	i := slices.IndexFunc(h.conns, func(other handshake) bool { return other.Conn == c })
	if i >= 0 {
		h.conns = slices.Delete(h.conns, i, i+1)
	}
	return i >= 0
}

// network returns the address of a caller without its port. Of an IPv6 address it returns the first
// 64 bits, because a machine can use all addresses that begin with them.
func network(a net.Addr) string {
	at, err := netip.ParseAddrPort(a.String())
	if err != nil {
		return a.String()
	}
	ip := at.Addr().Unmap()
	if ip.Is4() {
		return ip.String()
	}
	prefix, _ := ip.WithZone("").Prefix(64) // fails for other lengths only
	return prefix.String()
}
