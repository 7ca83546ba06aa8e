package lookup

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"time"
)

// lateAfter is how long a lookup may take before the last result is used. It fits into the time of a heartbeat,
// also for a database with several hosts.
const lateAfter = 250 * time.Millisecond

// Cache keeps the last result for each name, and never forgets a name. It is for the few servers that a
// configuration names. Each use still asks the resolver. The zero value is ready for use.
type Cache struct {
	resolve func(ctx context.Context, network, host string) ([]netip.Addr, error) // nil: Addresses

	mu    sync.Mutex
	names map[string]*cachedName
}

type cachedName struct {
	last    *result        // nil until the first lookup has ended
	pending *pendingLookup // nil while none runs
}

type result struct {
	addresses []netip.Addr
	err       error
}

type pendingLookup struct {
	done       <-chan struct{}
	doneOrLate <-chan struct{}
}

// Addresses returns the addresses of a host. The caller must not change them. If the lookup is late, or no name
// server responds, it returns the last result. The lookup goes on after the call has returned.
func (c *Cache) Addresses(ctx context.Context, host string) ([]netip.Addr, error) {
	if address, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{address}, nil
	}
	resume := pauseTimeouts(ctx)
	defer resume()
	name, ready := c.startLookup(host)
	select {
	case <-ready:
	case <-ctx.Done():
		err := ctx.Err()
		return nil, &net.DNSError{Name: host, Err: err.Error(), UnwrapErr: err, IsTimeout: err == context.DeadlineExceeded}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return name.last.addresses, name.last.err
}

// LookupHost is Addresses in the form of net.Resolver.LookupHost.
func (c *Cache) LookupHost(ctx context.Context, host string) ([]string, error) {
	addresses, err := c.Addresses(ctx, host)
	var texts []string
	for _, a := range addresses {
		texts = append(texts, a.String())
	}
	return texts, err
}

// startLookup starts a lookup unless one runs already. ready is closed when the caller may use the last result.
func (c *Cache) startLookup(host string) (_ *cachedName, ready <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.names == nil {
		c.names = map[string]*cachedName{}
	}
	name := c.names[host]
	if name == nil {
		name = &cachedName{}
		c.names[host] = name
	}
	if name.pending == nil {
		done, finish := context.WithCancel(context.Background())
		doneOrLate, stopTimer := context.WithTimeout(done, lateAfter)
		name.pending = &pendingLookup{done: done.Done(), doneOrLate: doneOrLate.Done()}
		go func() {
			defer stopTimer()
			defer finish()
			c.runLookup(name, host)
		}()
	}
	if name.last == nil {
		return name, name.pending.done
	}
	return name, name.pending.doneOrLate
}

func (c *Cache) runLookup(name *cachedName, host string) {
	resolve := c.resolve
	if resolve == nil {
		resolve = Addresses
	}
	addresses, err := resolve(context.Background(), "ip", host)

	c.mu.Lock()
	defer c.mu.Unlock()
	name.pending = nil
	isAnswer := err == nil || IsNotFound(err)
	hasAddresses := name.last != nil && name.last.err == nil
	if isAnswer || !hasAddresses {
		name.last = &result{addresses: addresses, err: err}
	}
}
