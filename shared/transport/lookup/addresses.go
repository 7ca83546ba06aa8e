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
		return confirmNotFound(ctx, network, host, err)
	}
	return addresses, err
}

// StrictAddresses is like Addresses, but fails as soon as one query fails. So it never returns only some of
// the addresses, or those of the wrong search domain.
func StrictAddresses(ctx context.Context, network, host string) ([]netip.Addr, error) {
	addresses, err := askResolver(ctx, newStrictResolver(), network, host)
	if IsNotFound(err) && network == "ip" {
		return confirmNotFound(ctx, network, host, err)
	}
	return addresses, err
}

// confirmNotFound asks again, for one family at a time. A resolver also reports notFound if one query has failed,
// and that for another family or search domain has found nothing. A strict one does so if the failure came first.
func confirmNotFound(ctx context.Context, network, host string, notFound error) ([]netip.Addr, error) {
	families := []string{network}
	if network == "ip" {
		families = []string{"ip4", "ip6"}
	}
	var all []netip.Addr
	for _, family := range families {
		addresses, err := askResolver(ctx, newStrictResolver(), family, host)
		if err != nil && !IsNotFound(err) {
			return nil, err
		}
		all = append(all, addresses...)
	}
	if len(all) == 0 {
		return nil, notFound
	}
	return all, nil
}

func newStrictResolver() *net.Resolver {
	return &net.Resolver{StrictErrors: true, PreferGo: net.DefaultResolver.PreferGo, Dial: net.DefaultResolver.Dial}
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
