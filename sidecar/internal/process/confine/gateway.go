//go:build linux

package confine

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// The gateway is a second network namespace that stands for all other machines. The job's default route
// leads there, and every address is local there. So the listeners for providers take no port from the job.

// The ends of the veth pair (veth(4)).
const (
	jobInterface     = "forgeyard"
	gatewayInterface = "job"
)

// jobAddresses are the job's own: one of the range for benchmarks (RFC 2544), and a unique local one.
func jobAddresses() []netip.Addr {
	return []netip.Addr{netip.MustParseAddr("198.19.255.254"), netip.MustParseAddr("fd66:6f72:6765::2")}
}

// inNewGateway makes the gateway, and calls listen in it. It lasts as long as a socket that listen opens.
func inNewGateway(listen func() error) error {
	job, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	defer job.Close()
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // for good: the thread is in the gateway, and ends with this goroutine
		err := enterGateway(job)
		if err == nil {
			err = listen()
		}
		done <- err
	}()
	if err := <-done; err != nil {
		return err
	}
	return configureInterface(jobInterface, routeAllToGateway)
}

func enterGateway(job *os.File) error {
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("make a second network namespace: %w", err)
	}
	// Without ARP, the kernel sends each packet to the hardware address of its own interface.
	mac := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	pair := netlink.NewVeth(netlink.NewLinkAttrs())
	pair.Name, pair.HardwareAddr = gatewayInterface, mac
	pair.PeerName, pair.PeerHardwareAddr, pair.PeerNamespace = jobInterface, mac, netlink.NsFd(job.Fd())
	if err := netlink.LinkAdd(pair); err != nil {
		return fmt.Errorf("add a veth pair (the kernel needs the module veth): %w", err)
	}
	if err := errors.Join(enableLoopback(), routeAllToLoopback()); err != nil {
		return err
	}
	return configureInterface(gatewayInterface, routeBackToJob)
}

// configureInterface enables an interface, and calls configure for each address of the job.
func configureInterface(name string, configure func(netlink.Link, netip.Addr) error) error {
	link, err := netlink.LinkByName(name)
	if err == nil {
		err = errors.Join(netlink.LinkSetARPOff(link), netlink.LinkSetUp(link))
	}
	for _, address := range jobAddresses() {
		if err != nil {
			break
		}
		if failed := configure(link, address); address.Is4() { // IPv6 may be disabled
			err = failed
		}
	}
	if err != nil {
		return fmt.Errorf("configure interface %s: %w", name, err)
	}
	return nil
}

// routeBackToJob uses the local table, because that has the route for all other addresses.
func routeBackToJob(link netlink.Link, job netip.Addr) error {
	return netlink.RouteAdd(&netlink.Route{LinkIndex: link.Attrs().Index, Dst: toIPNet(job, job.BitLen()), Table: unix.RT_TABLE_LOCAL, Scope: netlink.SCOPE_LINK})
}

func routeAllToGateway(link netlink.Link, job netip.Addr) error {
	if err := netlink.AddrAdd(link, &netlink.Addr{IPNet: toIPNet(job, job.BitLen()), Flags: unix.IFA_F_NODAD}); err != nil {
		return err
	}
	return netlink.RouteAdd(&netlink.Route{LinkIndex: link.Attrs().Index, Dst: toIPNet(job, 0), Scope: netlink.SCOPE_LINK})
}

// routeAllToLoopback does what `ip route add local default dev lo` does.
func routeAllToLoopback() error {
	for _, family := range jobAddresses() {
		all := &netlink.Route{LinkIndex: loopbackIndex, Dst: toIPNet(family, 0), Table: unix.RT_TABLE_LOCAL, Type: unix.RTN_LOCAL, Scope: netlink.SCOPE_HOST}
		if err := netlink.RouteAdd(all); err != nil && family.Is4() { // IPv6 may be disabled
			return fmt.Errorf("add route: %w", err)
		}
	}
	return nil
}

func toIPNet(address netip.Addr, bits int) *net.IPNet {
	first := netip.PrefixFrom(address, bits).Masked().Addr()
	return &net.IPNet{IP: first.AsSlice(), Mask: net.CIDRMask(bits, address.BitLen())}
}
