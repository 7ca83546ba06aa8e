package forward

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/transport/lookup"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/httptunnel"
	"github.com/forgeyard/concurrency/sidecar/internal/kernelroute"
)

const dialTimeout = 10 * time.Second

// socketControl is called for each new socket, before it connects.
type socketControl = func(network, address string, raw syscall.RawConn) error

// dial connects to the provider.
func (w destination) dial(ctx context.Context, control socketControl) (socketConn, error) {
	if w.job != nil {
		return w.dialForJob(ctx, control)
	}
	return w.dialFromSidecar(ctx, w.address, control)
}

// dialFromSidecar connects directly, or through the HTTP proxy of the provider.
func (w destination) dialFromSidecar(ctx context.Context, address string, control socketControl) (socketConn, error) {
	d := lookup.Dialer{Timeout: dialTimeout, InTurn: true, Control: control}
	if w.provider.HTTPProxy == nil {
		d.Control = func(network, address string, raw syscall.RawConn) error {
			if err := w.checkDialedAddress(address); err != nil {
				return err
			}
			return control(network, address, raw)
		}
	} else if err := w.checkProxiedAddress(); err != nil {
		return nil, err
	}
	c, err := httptunnel.Through(w.provider.HTTPProxy, d.DialContext)(ctx, w.network, address)
	if err != nil {
		return nil, err
	}
	return c.(socketConn), nil
}

// checkProxiedAddress checks what can be known without a name server. The proxy resolves other names.
func (w destination) checkProxiedAddress() error {
	host, port, _ := net.SplitHostPort(w.address)
	if host == "localhost" || strings.HasSuffix(host, ".localhost") { // RFC 6761, section 6.3
		host = "127.0.0.1"
	}
	if !isAddress(host) {
		return nil
	}
	return w.checkDialedAddress(net.JoinHostPort(host, port))
}

// checkDialedAddress returns a *gate.Refusal. The target of a CONNECT request is allowed, but the owner of
// its name decides what that resolves to.
func (w destination) checkDialedAddress(address string) error {
	if !w.provider.isForConnect() {
		return nil
	}
	to, err := netip.ParseAddrPort(address)
	if err == nil {
		err = w.checkResolvedAddress(to.Addr().Unmap().WithZone(""))
	}
	if err != nil {
		return &gate.Refusal{Code: gate.CodeRouteDenied, Detail: err.Error()}
	}
	return nil
}

// checkResolvedAddress rejects what checkReachable rejects, and this machine.
func (w destination) checkResolvedAddress(ip netip.Addr) error {
	if err := w.checkReachable(ip); err != nil || w.provider.allowsAddress(ip) {
		return err
	}
	isOwn, err := isOfThisMachine(ip)
	if isOwn {
		return w.rejectAddress(ip, "which is this machine. "+w.adviseListing())
	}
	return err
}

// checkReachable rejects addresses outside the networks of the provider. Without networks it rejects those of
// the link, and the metadata services of clouds.
func (w destination) checkReachable(ip netip.Addr) error {
	isMetadata := ip == netip.MustParseAddr("fd00:ec2::254")
	isOfNoHost := ip.IsMulticast() || ip.IsUnspecified()
	switch {
	case w.provider.allowsAddress(ip):
		return nil
	case len(w.provider.Networks) > 0:
		return w.rejectAddress(ip, fmt.Sprintf("which is not in `networks` of provider %s. To allow it, add its range there", w.provider.Name))
	case isOfNoHost:
		return w.rejectAddress(ip, "which cannot be the address of a provider")
	case ip.IsLinkLocalUnicast() || isMetadata:
		return w.rejectAddress(ip, "which is link-local or a metadata service. "+w.adviseListing())
	}
	return nil
}

func (w destination) rejectAddress(ip netip.Addr, why string) error {
	return fmt.Errorf("%s leads to %s, %s", w.address, ip, why)
}

func (w destination) adviseListing() string {
	return "To allow that, add a provider with the URL tcp://" + w.address
}

// listsAddress reports whether the configuration names the address, or a host that may have any.
func (p Provider) listsAddress(ip netip.Addr) bool {
	host, _ := p.splitTarget()
	return p.anyAddress || host == ip.String()
}

// allowsAddress reports whether the configuration lists the address, or a network that has it.
func (p Provider) allowsAddress(ip netip.Addr) bool {
	return p.listsAddress(ip) || slices.ContainsFunc(p.Networks, func(n netip.Prefix) bool { return n.Contains(ip) })
}

// isOfThisMachine asks the kernel for the route to an address, which costs the same with any number of
// interfaces.
func isOfThisMachine(ip netip.Addr) (bool, error) {
	if ip.IsLoopback() {
		return true, nil
	}
	routes, err := kernelroute.Find(ip)
	hasNoRoute := slices.ContainsFunc([]error{unix.ENETUNREACH, unix.EHOSTUNREACH, unix.EACCES, unix.EINVAL, unix.EOPNOTSUPP},
		func(code error) bool { return errors.Is(err, code) })
	if err != nil && !hasNoRoute {
		return false, fmt.Errorf("find the route to %s: %w", ip, err)
	}
	return len(routes) > 0 && routes[0].Type == unix.RTN_LOCAL, nil
}

// MayBeThisMachine is false if a host has only addresses of other machines.
func MayBeThisMachine(ctx context.Context, host string) bool {
	addresses, err := lookup.Addresses(ctx, "ip", host)
	return err != nil || slices.ContainsFunc(addresses, func(ip netip.Addr) bool {
		isOwn, err := isOfThisMachine(ip)
		return isOwn || err != nil
	})
}
