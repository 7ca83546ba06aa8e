package lookup

import (
	"context"
	"errors"
	"net"
	"net/netip"
)

// Addresses returns the addresses of a host, and takes as long as the resolver needs. network is "ip", "ip4" or "ip6".
func Addresses(ctx context.Context, network, host string) ([]netip.Addr, error) {
	resume := pauseTimeouts(ctx)
	defer resume()
	addresses, err := net.DefaultResolver.LookupNetIP(ctx, network, host)
	for i, a := range addresses {
		addresses[i] = a.Unmap()
	}
	return addresses, err
}

// IsNotFound reports whether the error of a lookup is an answer: the name does not exist, or has no address in
// that network. Any other error leaves open which addresses it has.
func IsNotFound(err error) bool {
	if failed, ok := errors.AsType[*net.DNSError](err); ok {
		return failed.IsNotFound
	}
	_, hasOnlyOtherNetwork := errors.AsType[*net.AddrError](err)
	return hasOnlyOtherNetwork
}
