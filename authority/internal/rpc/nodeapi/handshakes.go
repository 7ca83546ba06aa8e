package nodeapi

import (
	"net"
	"net/netip"
	"slices"
	"sync"
)

// maxHandshakes bounds concurrent handshakes. After an outage all sidecars connect at once: the
// excess is rejected cheaply and retries with jitter, so that the rest does not time out (FC-41).
const maxHandshakes = 256

// handshakeLimiter has the connections whose handshake is running, oldest first. When all slots are
// taken, an address with many loses one to an address with fewer.
type handshakeLimiter struct {
	mu    sync.Mutex
	conns []handshake
}

type handshake struct {
	net.Conn
	from string
}

// tryAcquireSlot closes the connection whose slot it takes, if there is one.
func (h *handshakeLimiter) tryAcquireSlot(c net.Conn) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	from := sourceNetwork(c.RemoteAddr())
	if len(h.conns) >= maxHandshakes {
		i := h.findEvictable(from)
		if i < 0 {
			return false
		}
		h.conns[i].Close()
		h.conns = slices.Delete(h.conns, i, i+1)
	}
	h.conns = append(h.conns, handshake{c, from})
	return true
}

// findEvictable returns the index of the oldest handshake of the address that has the most, or -1
// if that address would then have fewer than from.
func (h *handshakeLimiter) findEvictable(from string) int {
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

// releaseSlot returns false if the connection was evicted.
func (h *handshakeLimiter) releaseSlot(c net.Conn) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	i := slices.IndexFunc(h.conns, func(other handshake) bool { return other.Conn == c })
	if i >= 0 {
		h.conns = slices.Delete(h.conns, i, i+1)
	}
	return i >= 0
}

// sourceNetwork returns the address of a caller without its port. Of an IPv6 address it returns the first
// 64 bits, because a machine can use all addresses that begin with them.
func sourceNetwork(a net.Addr) string {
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
