package kernelroute

import (
	"net/netip"
	"sync"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// sharedHandle sends one request at a time, and skips each response with another sequence number.
var sharedHandle = sync.OnceValue(func() *netlink.Handle {
	handle, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return &netlink.Handle{} // it opens a socket for each request, and reports why that fails
	}
	return handle
})

// Find returns the errors of the kernel, such as ENETUNREACH.
func Find(to netip.Addr) ([]netlink.Route, error) { return sharedHandle().RouteGet(to.AsSlice()) }
