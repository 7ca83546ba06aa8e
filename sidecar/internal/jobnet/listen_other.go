//go:build !linux

package jobnet

import (
	"context"
	"errors"
	"net"
	"net/netip"
)

// Namespace is 0, because only Linux has network namespaces.
func Namespace() uint64 { return 0 }

// Listen fails, because only Linux has network namespaces.
func Listen(context.Context, func(context.Context) (net.Conn, error), Request) error {
	return errors.ErrUnsupported
}

// IsUnused is false, because it is not known.
func IsUnused(netip.AddrPort) bool { return false }
