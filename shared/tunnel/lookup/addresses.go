package lookup

import (
	"context"
	"errors"
	"net"
	"net/netip"
)

// Addresses returns the addresses of a host, and takes as long as the resolver needs. network is "ip", "ip4" or "ip6".
func Addresses(ctx context.Context, network, host string) ([]netip.Addr, error) {
	addresses, err := askResolver(ctx, net.DefaultResolver, network, host)
	if IsNotFound(err) {
		// The resolver also says so if one query has timed out, and that for another family or search domain
		// has found nothing.
		return StrictAddresses(ctx, network, host)
	}
	return addresses, err
}

// StrictAddresses is like Addresses, but fails as soon as one query fails. So it never returns only some of
// the addresses, or those of the wrong search domain.
func StrictAddresses(ctx context.Context, network, host string) ([]netip.Addr, error) {
	strict := &net.Resolver{StrictErrors: true, PreferGo: net.DefaultResolver.PreferGo, Dial: net.DefaultResolver.Dial}
	return askResolver(ctx, strict, network, host)
}

func askResolver(ctx context.Context, r *net.Resolver, network, host string) ([]netip.Addr, error) {
	resume := pauseTimeouts(ctx)
	defer resume()
	addresses, err := r.LookupNetIP(ctx, network, host)
	for i, a := range addresses {
		addresses[i] = a.Unmap()
	}
	return addresses, err
}

// IsTimeout reports whether a lookup has failed because no name server has responded in time.
func IsTimeout(err error) bool {
	failed, ok := errors.AsType[*net.DNSError](err)
	return ok && failed.IsTimeout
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
