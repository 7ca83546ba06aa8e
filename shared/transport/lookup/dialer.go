package lookup

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
)

const (
	// headStart is how long one address is tried before the next one is tried beside it (RFC 8305, section 5).
	headStart = 300 * time.Millisecond
	// minAttemptTimeout is the least time for one of several addresses that are tried in turn.
	minAttemptTimeout = 2 * time.Second
)

// Dialer is like net.Dialer, but its timeout begins after the lookup.
type Dialer struct {
	// Timeout is for connecting. Zero means none.
	Timeout time.Duration
	// Control is as in net.Dialer.
	Control func(network, address string, raw syscall.RawConn) error
	// Cache is asked for the addresses. If it is nil, each dial waits for its lookup.
	Cache *Cache
	// InTurn forbids two attempts at the same time, so that a server never sees a connection that is not used.
	InTurn bool
	// Order sorts the addresses of a name. If it is nil, they keep the resolver's order.
	Order *Order
	// Rotate demotes the address of each new connection in Order, which must be set. It is for a caller that
	// dials again only after a failure.
	Rotate bool
}

// DialContext connects to an address. It resolves a name only for the network "tcp".
func (d Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	plain := net.Dialer{Timeout: d.Timeout, Control: d.Control}
	host, port, err := net.SplitHostPort(address)
	if err != nil || network != "tcp" || !isName(host) {
		return plain.DialContext(ctx, network, address)
	}
	addresses, err := d.lookUp(ctx, host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	if d.Order != nil {
		addresses = d.Order.sortAddresses(addresses, port)
	}
	conn, err := d.dialAny(ctx, addresses, func(ctx context.Context, to netip.Addr) (net.Conn, error) {
		return plain.DialContext(ctx, network, net.JoinHostPort(to.String(), port))
	})
	if err == nil && d.Rotate {
		d.Order.Demote(conn.RemoteAddr())
	}
	return conn, err
}

func isName(host string) bool {
	_, err := netip.ParseAddr(host)
	return host != "" && err != nil
}

func (d Dialer) lookUp(ctx context.Context, host string) ([]netip.Addr, error) {
	if d.Cache != nil {
		return d.Cache.Addresses(ctx, host)
	}
	return Addresses(ctx, "ip", host)
}

type dialFunc func(context.Context, netip.Addr) (net.Conn, error)

// dialAny returns the first connection that succeeds, or the error of the first address.
func (d Dialer) dialAny(ctx context.Context, addresses []netip.Addr, dial dialFunc) (net.Conn, error) {
	if len(addresses) == 1 {
		return dial(ctx, addresses[0])
	}
	if d.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, d.Timeout)
		defer cancel()
	}
	if d.InTurn {
		return dialInTurn(ctx, addresses, dial)
	}
	return dialStaggered(ctx, alternateFamilies(addresses), dial)
}

// dialInTurn gives each address its share of the time that is left.
func dialInTurn(ctx context.Context, addresses []netip.Addr, dial dialFunc) (net.Conn, error) {
	var firstErr error
	for i, address := range addresses {
		attempt, cancel := withShareOfDeadline(ctx, len(addresses)-i)
		conn, err := dial(attempt, address)
		cancel()
		if err == nil || ctx.Err() != nil {
			return conn, err
		}
		firstErr = cmp.Or(firstErr, err)
	}
	return nil, firstErr
}

func withShareOfDeadline(ctx context.Context, shares int) (context.Context, context.CancelFunc) {
	deadline, hasDeadline := ctx.Deadline()
	if !hasDeadline {
		return context.WithCancel(ctx)
	}
	left := deadline.Sub(clock.System().Now())
	return context.WithTimeout(ctx, max(left/time.Duration(shares), minAttemptTimeout))
}

// dialStaggered begins the next attempt when the last one has failed, or has had its head start.
func dialStaggered(ctx context.Context, addresses []netip.Addr, dial dialFunc) (net.Conn, error) {
	attempts, stopAttempts := context.WithCancel(ctx)
	defer stopAttempts()
	winner := make(chan net.Conn, 1)
	errs := make([]error, len(addresses))
	var running sync.WaitGroup
	for i, address := range addresses {
		turn, endTurn := context.WithTimeout(attempts, headStart)
		running.Go(func() {
			defer endTurn()
			conn, err := dial(attempts, address)
			if err != nil {
				errs[i] = err
				return
			}
			select {
			case winner <- conn:
				stopAttempts()
			default:
				conn.Close()
			}
		})
		<-turn.Done()
		if attempts.Err() != nil {
			break
		}
	}
	running.Wait()
	select {
	case conn := <-winner:
		return conn, nil
	default:
		return nil, errs[0]
	}
}

// alternateFamilies puts IPv4 and IPv6 addresses in turn, because a broken route affects all of one family.
func alternateFamilies(addresses []netip.Addr) []netip.Addr {
	var preferred, others []netip.Addr
	for _, a := range addresses {
		if a.Is4() == addresses[0].Is4() {
			preferred = append(preferred, a)
		} else {
			others = append(others, a)
		}
	}
	var mixed []netip.Addr
	for i := range max(len(preferred), len(others)) {
		if i < len(preferred) {
			mixed = append(mixed, preferred[i])
		}
		if i < len(others) {
			mixed = append(mixed, others[i])
		}
	}
	return mixed
}
