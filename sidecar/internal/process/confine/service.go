//go:build linux

package confine

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/process/confine/control"
)

// service is a socket by which the job reaches providers under their real names: a port of theirs, or a
// name server. One on loopback is in the namespace of the job, and all others are in the gateway.
type service struct {
	network string // tcp or udp
	at      netip.AddrPort
}

// String returns the form in which a service is passed to Enter, and back with its socket.
func (s service) String() string { return s.network + "=" + s.at.String() }

func parseService(text string) (s service, ok bool) {
	network, address, found := strings.Cut(text, "=")
	at, err := netip.ParseAddrPort(address)
	return service{network, at}, found && err == nil
}

func parseServices(words []string) []service {
	var out []service
	for _, word := range words {
		if s, ok := parseService(word); ok {
			out = append(out, s)
		}
	}
	return out
}

func (s service) isOnLoopback() bool { return s.at.Addr().IsLoopback() }

// offerGateway runs in the namespace. It returns false if the job has no gateway, and the log says why.
func offerGateway(ctx context.Context, outside control.Conn, services []service) (hasGateway bool, _ error) {
	remote := slices.DeleteFunc(slices.Clone(services), service.isOnLoopback)
	if len(remote) == 0 {
		return false, nil
	}
	err := inNewGateway(func() error { return offerServices(ctx, outside, remote) })
	if err != nil {
		return false, outside.Request(unnamedRequest+err.Error(), nil)
	}
	return true, nil
}

// offerLoopbackServices fails only if the other end does.
func offerLoopbackServices(ctx context.Context, outside control.Conn, services []service) error {
	local := slices.DeleteFunc(slices.Clone(services), func(s service) bool { return !s.isOnLoopback() })
	if err := offerServices(ctx, outside, local); err != nil {
		return outside.Request(unnamedRequest+err.Error(), nil)
	}
	return nil
}

func offerServices(ctx context.Context, outside control.Conn, services []service) error {
	for _, s := range services {
		if err := s.openAndOffer(ctx, outside); err != nil && s.at.Addr().Is4() { // IPv6 may be disabled
			return fmt.Errorf("%s: %w", s, err)
		}
	}
	return nil
}

// openAndOffer opens the socket, and passes it to the relay. That for 0.0.0.0 takes IPv6 too.
func (s service) openAndOffer(ctx context.Context, outside control.Conn) error {
	cfg := net.ListenConfig{Control: allowAnyAddress}
	cfg.SetMultipathTCP(false) // the relay relies on how plain TCP reports a reset
	if s.network == "udp" {
		c, err := cfg.ListenPacket(ctx, s.network, s.at.String())
		if err != nil {
			return err
		}
		defer c.Close()
		return outside.Request(s.String(), c.(*net.UDPConn))
	}
	l, err := cfg.Listen(ctx, s.network, s.at.String())
	if err != nil {
		return err
	}
	defer l.Close()
	return outside.Request(s.String(), l.(*net.TCPListener))
}

// allowAnyAddress lets a socket bind to an address that no interface has (ip(7), IP_FREEBIND).
func allowAnyAddress(_, _ string, raw syscall.RawConn) (err error) {
	if closed := raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_IP, unix.IP_FREEBIND, 1) }); closed != nil {
		return closed
	}
	return err
}
