//go:build linux

package confine

import (
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

// ListProviderSocketNames returns what getpeername(2) gives a job that has connected to a unix:// provider. That is
// the name under which its cover was made, and not the path of the provider.
func (n *Network) ListProviderSocketNames() (names []string) {
	r := n.sockets
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.covers {
		if c.listener == nil || len(c.listed) == 0 {
			continue
		}
		_ = jobnet.WithFD(c.listener, func(fd int) error { // a cover that is closed has no callers
			own, err := unix.Getsockname(fd)
			if address, isUnix := own.(*unix.SockaddrUnix); isUnix {
				names = append(names, address.Name)
			}
			return err
		})
	}
	return names
}
