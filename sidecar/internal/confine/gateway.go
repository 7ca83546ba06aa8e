//go:build linux

package confine

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"

	"github.com/safchain/ethtool"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/internal/process/runsupervisor"
)

// The gateway is a second network namespace that stands for all other machines. The job's default route
// leads there, and every address is local there. So the connections to providers take no port from the job.

// loopbackIndex is the index of lo in every network namespace.
const loopbackIndex = 1

// gatewayInterface is the gateway's end of the veth pair (veth(4)).
const gatewayInterface = "job"

// gateway has the descriptors that the supervisor inherits.
type gateway struct {
	namespace          int
	forJob, forGateway int // its ends of the connections on which the run asks for sockets
}

// setUpGateway runs in the namespace of the job. The steps after which the run has to serve come last.
func setUpGateway(run runConn, p plan) (*gateway, error) {
	g := &gateway{}
	if err := g.create(run, p); err != nil {
		return nil, err
	}
	link, err := configureJobInterface(p.Interface)
	if err != nil {
		return nil, err
	}
	if err := offerLocalNameServers(run, p); err != nil {
		return nil, err
	}
	if p.Mode == control.Fenced {
		splitSegmentedDatagrams("lo", p.Interface.Name)
	}
	if err := offerRawSockets(run, p.Mode); err != nil {
		return nil, err
	}
	if err := offerDiagSocket(run); err != nil {
		return nil, err
	}
	if g.forJob, err = offerSocketPair(run, jobSocketsRequest); err != nil {
		return nil, err
	}
	if g.forGateway, err = offerSocketPair(run, gatewaySocketsRequest); err != nil {
		return nil, err
	}
	if p.Mode == control.Fenced {
		if err := offerLoopbackCapture(run); err != nil {
			return nil, err
		}
		if err := offerFile(run, unixTableRequest, "net/unix", unix.O_RDONLY); err != nil {
			return nil, err
		}
	}
	packets, err := openCapture(captureFilter(link.Attrs().Index, p.Mode), p.Mode)
	if err != nil {
		return nil, err
	}
	if err := attachFilter(loopbackIndex, append(ifFenced(p.Mode, dropRefusals()), loopbackFilter()...)); err != nil {
		packets.Close()
		return nil, err
	}
	return g, run.pass(packetsRequest, packets)
}

func offerLoopbackCapture(run runConn) error {
	packets, err := openCapture(loopbackCaptureFilter(), control.Fenced)
	if err != nil {
		return err
	}
	return run.pass(loopbackRequest, packets)
}

// splitSegmentedDatagrams lets the run capture each datagram of a send with UDP_SEGMENT. It ignores errors, because a
// kernel without that offload splits them anyway.
func splitSegmentedDatagrams(interfaces ...string) {
	tool, err := ethtool.NewEthtool()
	if err != nil {
		return
	}
	defer tool.Close()
	for _, name := range interfaces {
		_ = tool.Change(name, map[string]bool{"tx-udp-segmentation": false})
	}
}

// removeJobInterface undoes a set-up that has failed halfway. A connection would otherwise wait for a response that
// nobody sends.
func removeJobInterface(machine jobInterface) {
	link, err := netlink.LinkByName(machine.Name)
	if err == nil {
		_ = netlink.LinkDel(link) // the job has no network either way
	}
}

// isBehindGateway reports whether the namespace of this confined process has one. Only that gives it a default route.
func isBehindGateway() bool {
	routes, _ := netlink.RouteGet(netip.MustParseAddr(outsideIPv4).AsSlice()) // it fails if there is none
	return len(routes) > 0
}

// offerLocalNameServers stands in for those on this machine. The gateway does that for all others.
func offerLocalNameServers(run runConn, p plan) error {
	for _, server := range p.NameServers {
		if !p.Interface.isLocal(server) {
			continue
		}
		if err := ignoreIfIPv6(server, offerNameServer(run, server)); err != nil {
			return err
		}
	}
	return nil
}

// create makes the namespace and the veth pair.
func (g *gateway) create(run runConn, p plan) error {
	job, err := openOwnNamespace()
	if err != nil {
		return err
	}
	defer unix.Close(job)
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // for good: the thread enters the gateway, and ends with this goroutine
		done <- g.enterAndConfigure(run, job, p)
	}()
	return <-done
}

func openOwnNamespace() (int, error) {
	fd, err := unix.Open("/proc/thread-self/ns/net", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, fmt.Errorf("open the network namespace in /proc: %w", err)
	}
	return fd, nil
}

func (g *gateway) enterAndConfigure(run runConn, job int, p plan) (err error) {
	machine := p.Interface
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("make a second network namespace: %w", err)
	}
	if g.namespace, err = openOwnNamespace(); err != nil {
		return err
	}
	if err := unix.Setns(g.namespace, unix.CLONE_NEWNET); err != nil { // as the supervisor will, when it is too late to do without
		return fmt.Errorf("enter the second network namespace: %w", err)
	}
	// Without ARP, the kernel sends each packet to the hardware address of its own interface.
	mac := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	pair := netlink.NewVeth(netlink.NewLinkAttrs())
	pair.Name, pair.HardwareAddr = gatewayInterface, mac
	pair.PeerName = machine.Name
	pair.PeerHardwareAddr = mac
	pair.PeerNamespace = netlink.NsFd(job)
	pair.MTU = machine.MTU
	if err := netlink.LinkAdd(pair); err != nil {
		return fmt.Errorf("add a veth pair: %w", noteModule("veth", err))
	}
	if err := attachFilter(pair.Index, append(ifFenced(p.Mode, dropDatagrams()), gatewayFilter()...)); err != nil {
		return err
	}
	if err := errors.Join(enableLoopback(), enableWithoutARP(pair), addGatewayRoutes(pair.Index, machine)); err != nil {
		return fmt.Errorf("configure the gateway: %w", err)
	}
	_ = offerNameServer(run, netip.IPv6Unspecified()) // IPv6 may be disabled
	return offerNameServer(run, netip.IPv4Unspecified())
}

func enableWithoutARP(link netlink.Link) error {
	return errors.Join(netlink.LinkSetARPOff(link), netlink.LinkSetUp(link))
}

// addGatewayRoutes makes every address local but those of the job. All routes are in the local table, because
// that is searched first.
func addGatewayRoutes(toJob int, machine jobInterface) error {
	var errs []error
	add := func(address netip.Addr, route netlink.Route) {
		route.Table = unix.RT_TABLE_LOCAL
		errs = append(errs, ignoreIfIPv6(address, netlink.RouteAdd(&route)))
	}
	for _, route := range machine.Routes {
		add(route.Source, netlink.Route{LinkIndex: loopbackIndex, Dst: toIPNet(route.Source, 0), Type: unix.RTN_LOCAL, Scope: netlink.SCOPE_HOST})
	}
	for _, own := range machine.Addresses {
		add(own.Addr(), netlink.Route{LinkIndex: toJob, Dst: toIPNet(own.Addr(), own.Addr().BitLen()), Scope: netlink.SCOPE_LINK})
	}
	return errors.Join(errs...)
}

// ignoreIfIPv6 returns nil for that family, because a new namespace may have it disabled.
func ignoreIfIPv6(address netip.Addr, err error) error {
	if address.Is6() {
		return nil
	}
	return err
}

func configureJobInterface(machine jobInterface) (netlink.Link, error) {
	link, err := netlink.LinkByName(machine.Name)
	if err != nil {
		return nil, fmt.Errorf("find interface %s: %w", machine.Name, err)
	}
	errs := []error{enableWithoutARP(link)}
	for _, own := range machine.Addresses {
		address := &net.IPNet{IP: own.Addr().AsSlice(), Mask: net.CIDRMask(own.Bits(), own.Addr().BitLen())}
		errs = append(errs, ignoreIfIPv6(own.Addr(), netlink.AddrAdd(link, &netlink.Addr{IPNet: address, Flags: unix.IFA_F_NODAD})))
	}
	for _, route := range machine.Routes {
		errs = append(errs, ignoreIfIPv6(route.Source, addDefaultRoute(link, route)))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("configure interface %s: %w", machine.Name, err)
	}
	return netlink.LinkByIndex(link.Attrs().Index) // until it is read, the kernel may show it as down
}

// addDefaultRoute names the machine's router only for scripts that read the routes. No packet depends on it.
func addDefaultRoute(link netlink.Link, of defaultRoute) error {
	direct := netlink.Route{LinkIndex: link.Attrs().Index, Dst: toIPNet(of.Source, 0), Src: of.Source.AsSlice()}
	viaRouter := direct
	viaRouter.Gw, viaRouter.Flags = of.Gateway.AsSlice(), unix.RTNH_F_ONLINK
	if of.Gateway.IsValid() && netlink.RouteAdd(&viaRouter) == nil {
		return nil
	}
	return netlink.RouteAdd(&direct)
}

func toIPNet(address netip.Addr, bits int) *net.IPNet {
	first := netip.PrefixFrom(address, bits).Masked().Addr()
	return &net.IPNet{IP: first.AsSlice(), Mask: net.CIDRMask(bits, address.BitLen())}
}

// offerSocketPair returns the end that the run does not get.
func offerSocketPair(run runConn, request setupRequest) (int, error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, fmt.Errorf("make socket pair: %w", err)
	}
	return fds[0], run.pass(request, os.NewFile(uintptr(fds[1]), "socket"))
}

// prepareSupervisor keeps the descriptors open over execve, and returns the command line that names them.
func (g *gateway) prepareSupervisor(inner []string) ([]string, error) {
	for _, fd := range []int{g.forJob, g.forGateway, g.namespace} {
		if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETFD, 0); err != nil {
			return nil, fmt.Errorf("keep descriptor %d open: %w", fd, err)
		}
	}
	return runsupervisor.ConfinedArguments(uintptr(g.forJob), uintptr(g.forGateway), uintptr(g.namespace), inner), nil
}
