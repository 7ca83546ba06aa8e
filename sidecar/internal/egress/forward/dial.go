package forward

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/httptunnel"
)

const dialTimeout = 10 * time.Second

// socketControl is called for each new socket, before it connects.
type socketControl = func(network, address string, raw syscall.RawConn) error

// dial connects to the provider, directly or through its HTTP proxy.
func (w destination) dial(ctx context.Context, control socketControl) (socketConn, error) {
	d := net.Dialer{Timeout: dialTimeout, FallbackDelay: -1, Control: control}
	if w.httpProxy == nil {
		d.Control = func(network, address string, raw syscall.RawConn) error {
			if err := w.checkDialedAddress(address); err != nil {
				return err
			}
			return control(network, address, raw)
		}
	} else if err := w.checkProxiedAddress(); err != nil {
		return nil, err
	}
	c, err := httptunnel.Through(w.httpProxy, d.DialContext)(ctx, w.network, w.address)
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
	if _, err := netip.ParseAddr(host); err != nil {
		return nil
	}
	return w.checkDialedAddress(net.JoinHostPort(host, port))
}

// checkDialedAddress returns a *gate.Refusal. The target of a CONNECT request is allowed, but the owner of
// its name decides what that resolves to.
func (w destination) checkDialedAddress(address string) error {
	if len(w.targets) == 0 || w.anyAddress {
		return nil
	}
	if err := w.checkResolvedAddress(address); err != nil {
		return &gate.Refusal{Code: gate.CodeRouteDenied, Detail: err.Error()}
	}
	return nil
}

// checkResolvedAddress rejects addresses that no name may resolve to: this machine, its neighbours on the
// link, and the metadata services of clouds.
func (w destination) checkResolvedAddress(address string) error {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return err
	}
	ip := to.Addr().Unmap().WithZone("")
	if host, _, _ := net.SplitHostPort(w.address); host == ip.String() && !w.isByPattern {
		return nil // the configuration names it
	}
	if len(w.networks) > 0 {
		if slices.ContainsFunc(w.networks, func(n netip.Prefix) bool { return n.Contains(ip) }) {
			return nil
		}
		return fmt.Errorf("%s leads to %s, which is outside its networks", w.address, ip)
	}
	metadata := netip.MustParseAddr("fd00:ec2::254")
	if ip.IsLoopback() || ip.IsLinkLocalUnicast() || ip.IsMulticast() || ip.IsUnspecified() || ip == metadata {
		return fmt.Errorf("%s leads to %s, which cannot be the address of a provider", w.address, ip)
	}
	own, err := net.InterfaceAddrs()
	if err != nil {
		return fmt.Errorf("list the addresses of this machine: %w", err)
	}
	if slices.ContainsFunc(own, func(a net.Addr) bool { return hasIP(a, ip) }) {
		return fmt.Errorf("%s leads to %s, which is this machine", w.address, ip)
	}
	return nil
}

func hasIP(a net.Addr, ip netip.Addr) bool {
	prefix, err := netip.ParsePrefix(a.String())
	return err == nil && prefix.Addr().Unmap() == ip
}
