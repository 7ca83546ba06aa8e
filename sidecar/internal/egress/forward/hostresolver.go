package forward

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"sync"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/forgeyard/concurrency/shared/transport/lookup"
)

// family is IPv4 or IPv6, as package net names them. Each is looked up by itself, because a lookup of both
// succeeds even if the response for one is lost.
type family string

const (
	ipv4 family = "ip4"
	ipv6 family = "ip6"
)

func listFamilies() []family { return []family{ipv4, ipv6} }

func familyOf(address netip.Addr) family {
	if address.Is4() {
		return ipv4
	}
	return ipv6
}

// hostAddresses is what is known of one name. A family is missing until a name server has responded for it.
type hostAddresses map[family][]netip.Addr

// hostResolver looks up the hosts that providers list. The tables of all configurations share it, so a reload
// forgets no address.
type hostResolver struct {
	ctx    context.Context // ends when the sidecar stops
	log    *zap.Logger
	lookUp func(ctx context.Context, network, host string) ([]netip.Addr, error)

	mu    sync.Mutex
	hosts map[string]knownHost
}

type knownHost struct {
	addresses hostAddresses // is replaced, and never changed
	problem   lookupProblem // of the last lookup
}

// lookupProblem is why a lookup has found no address.
type lookupProblem int

const (
	noProblem lookupProblem = iota
	nameNotFound
	noResponse
)

type lookupResult struct {
	family    family
	addresses []netip.Addr
	err       error
}

func newHostResolver(ctx context.Context, log *zap.Logger) *hostResolver {
	return &hostResolver{ctx: ctx, log: log, lookUp: lookUpListedHost, hosts: map[string]knownHost{}}
}

// lookUpListedHost does not go on with the next search domain after a timeout.
func lookUpListedHost(ctx context.Context, network, host string) ([]netip.Addr, error) {
	addresses, err := lookup.StrictAddresses(ctx, network, host)
	if err == nil || lookup.IsNotFound(err) || lookup.IsTimeout(err) {
		return addresses, err
	}
	// A server has reported a failure for one search domain. The name may be in a later one.
	lookUpAgain := lookup.Addresses
	if isLocalName(host) {
		lookUpAgain = lookUpLocalName
	}
	addresses, laterErr := lookUpAgain(ctx, network, host)
	if laterErr == nil || errors.Is(laterErr, errPresumedAbsent) {
		return addresses, laterErr
	}
	return nil, err
}

// resolveHosts returns the addresses in the order of the hosts.
func (r *hostResolver) resolveHosts(hosts []string) []hostAddresses {
	found := make([]hostAddresses, len(hosts))
	var lookups errgroup.Group
	lookups.SetLimit(maxLookups)
	for i, host := range hosts {
		lookups.Go(func() error {
			found[i] = r.resolveHost(host)
			return nil
		})
	}
	_ = lookups.Wait() // none returns an error
	return found
}

// resolveHost waits for a new lookup. If that finds no address, the former ones stay.
func (r *hostResolver) resolveHost(host string) hostAddresses {
	families := listFamilies()
	results := make([]lookupResult, len(families))
	var lookups sync.WaitGroup
	for i, f := range families {
		lookups.Go(func() {
			addresses, err := r.lookUp(r.ctx, string(f), host)
			results[i] = lookupResult{family: f, addresses: addresses, err: err}
		})
	}
	lookups.Wait()
	problem, err := findProblem(results)

	r.mu.Lock()
	defer r.mu.Unlock()
	former := r.hosts[host]
	addresses := hostAddresses{}
	maps.Copy(addresses, former.addresses)
	for _, result := range results {
		_, wasResolved := addresses[result.family]
		// The absence of one family is believed at once only if the name has an address of the other.
		isAbsent := lookup.IsNotFound(result.err) && (problem == noProblem || !wasResolved)
		if errors.Is(result.err, errPresumedAbsent) {
			isAbsent = !wasResolved
		}
		if result.err == nil || isAbsent {
			addresses[result.family] = result.addresses
		}
	}
	r.hosts[host] = knownHost{addresses: addresses, problem: problem}
	if problem != former.problem && r.ctx.Err() == nil {
		r.logProblem(host, problem, err)
	}
	return addresses
}

func findProblem(results []lookupResult) (problem lookupProblem, err error) {
	problem = nameNotFound
	for _, result := range results {
		if result.err == nil {
			return noProblem, nil
		}
		if !lookup.IsNotFound(result.err) && !errors.Is(result.err, errPresumedAbsent) {
			problem = noResponse
			err = result.err
		}
	}
	return problem, err
}

func (r *hostResolver) logProblem(host string, problem lookupProblem, err error) {
	switch problem {
	case nameNotFound:
		r.log.Warn("the host of a provider does not exist, so its scopes protect only the addresses that it had before. "+
			adviceForUnresolvedHost, zap.String("host", host))
	case noResponse:
		r.log.Warn("no name server responds for the host of a provider; jobs that dial an address at its port wait, "+
			"and may be refused. "+adviceForUnresolvedHost, zap.String("host", host), zap.Error(err))
	case noProblem:
	}
}
