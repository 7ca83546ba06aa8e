package proxy

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/transport/lookup"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

// maxUnusedAge is how long a connection that was made in advance waits for its first request. It is far below
// the time after which servers close such a connection.
const maxUnusedAge = time.Second

// Predialer returns a function that connects to a provider for a request that is about to come. So a confined
// job learns at its own connect whether the provider is up, and the provider sees no further connection.
func (t *Table) Predialer(provider string) func(context.Context) error {
	u := t.byName[provider]
	return func(ctx context.Context) error {
		ctx, cancel := lookup.WithTimeout(ctx, dialTimeout)
		defer cancel()
		c, err := u.predial(ctx, "tcp", u.address)
		if err == nil {
			u.unused.put(c, u.idle.clock)
		}
		return err
	}
}

// unusedConns have carried nothing yet, so any request may have one.
type unusedConns struct {
	mu    sync.Mutex
	conns []net.Conn // the oldest first
}

func (u *unusedConns) put(c net.Conn, clk clock.Clock) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.conns = append(u.conns, c)
	clock.Repeat(clk, maxUnusedAge, func() time.Duration {
		u.closeIfUnused(c)
		return 0
	})
}

func (u *unusedConns) closeIfUnused(c net.Conn) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if i := slices.Index(u.conns, c); i >= 0 {
		u.conns = slices.Delete(u.conns, i, i+1)
		c.Close()
	}
}

// take returns the oldest one that is open and silent, or nil. A server with one worker waits for that one.
func (u *unusedConns) take() net.Conn {
	u.mu.Lock()
	defer u.mu.Unlock()
	for len(u.conns) > 0 {
		c := u.conns[0]
		u.conns = u.conns[1:]
		if isSilent(c) {
			return c
		}
		c.Close()
	}
	return nil
}

func isSilent(c net.Conn) bool {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return false
	}
	_, err := egress.PeekSocket(socket)
	return errors.Is(err, syscall.EAGAIN)
}

// preferUnused makes connect return an unused connection if there is one. That gets the given SO_LINGER.
func (u *unusedConns) preferUnused(connect DialFunc, linger int) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		c := u.take()
		if c == nil {
			return connect(ctx, network, address)
		}
		egress.SetLinger(c, linger)
		return c, nil
	}
}
