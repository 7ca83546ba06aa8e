package proxy_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const reuseWithin = 100 * time.Millisecond

// idleClock is the system's clock with a boot time that only the test advances, so that connections
// do not age on a slow machine.
type idleClock struct {
	clock.Clock
	start   boottime.Instant
	elapsed atomic.Int64
}

func newIdleClock() *idleClock {
	return &idleClock{Clock: clock.System(), start: clock.System().Boot()}
}

func (c *idleClock) Boot() boottime.Instant { return c.start.Add(time.Duration(c.elapsed.Load())) }

func setupReuse(t *testing.T, upstream string, o options) (*bench, *idleClock) {
	c := newIdleClock()
	o.clock, o.reuseWithin = c, reuseWithin
	o.routes = []route.Route{{Name: "idempotent", Path: "/idempotent", Kind: route.Mutation, Safety: effect.Idempotent}}
	return setup(t, upstream, o), c
}

func respondWithClientAddress(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.RemoteAddr) }

// postAndAwaitIdle sends a mutation, and returns the response body when its connection is idle.
func (b *bench) postAndAwaitIdle(path string) string {
	b.t.Helper()
	resp, text := b.sendRequest("POST", path, "plan")
	require.Less(b.t, resp.StatusCode, 300, text)
	<-b.gate.Idle(b.hold.Term.Key)
	return text
}

// withAnotherHold returns the same proxy as the holder of a second hold uses it.
func (b *bench) withAnotherHold() *bench {
	other := *b
	other.hold.Term.Key, other.hold.Term.Lease = ownership.NewKey(), "L2"
	other.publishHold(func(*ownership.Term) {})
	b.t.Cleanup(func() { b.gate.Cut(other.hold.Term.Key) })
	return &other
}

func markLost(x *ownership.Term) { x.State, x.Reason = ownership.Lost, ownership.Expired }

func TestTrap03_AConnectionIsReusedOnlyWithinTheSetting(t *testing.T) {
	t.Parallel()
	b, c := setupReuse(t, startRecorder(t, respondWithClientAddress).addr, options{})
	first := b.postAndAwaitIdle("/x")
	for range 2 { // the time counts from the last response
		c.elapsed.Add(int64(reuseWithin - 1))
		require.Equal(t, first, b.postAndAwaitIdle("/x"))
	}
	c.elapsed.Add(int64(reuseWithin))
	require.NotEqual(t, first, b.postAndAwaitIdle("/x"))
}

func TestConnections_StayWithTheirHold(t *testing.T) {
	t.Parallel()
	b, _ := setupReuse(t, startRecorder(t, respondWithClientAddress).addr, options{})
	read := func(b *bench) string {
		_, text := b.sendRequest("GET", "/x", "")
		return text
	}
	write := func(b *bench) string { return b.postAndAwaitIdle("/x") }
	idempotent := func(b *bench) string { return b.postAndAwaitIdle("/idempotent") }
	for _, first := range []func(*bench) string{write, read} {
		for _, next := range []func(*bench) string{write, idempotent, read} {
			require.NotEqual(t, first(b), next(b.withAnotherHold()))
		}
	}
}

// With this key and no body, http.Transport would send the request again.
func TestTrap03_AMutationOnAReusedConnectionIsSentOnce(t *testing.T) {
	t.Parallel()
	up := startProviderClosingAtSecondRequest(t)
	b, _ := setupReuse(t, up.addr, options{})
	b.sendRequest("POST", "/x", "")
	<-b.gate.Idle(b.hold.Term.Key)
	resp, text := b.sendRequest("POST", "/x", "", "Idempotency-Key", "k")
	b.requireRefusal(resp, text, "outcome-unknown")
	resp, text = b.sendRequest("POST", "/x", "", "Idempotency-Key", "k")
	b.requireRefusal(resp, text, "effect-unknown")
	require.EqualValues(t, 1, up.conns.Load())
}

// hookedSocket calls a function when the pool checks whether the connection is idle. That is after
// the second check of the gate, and before the first write.
type hookedSocket struct {
	*net.TCPConn
	onIdleCheck func()
}

func (s hookedSocket) SetReadDeadline(at time.Time) error {
	s.onIdleCheck()
	return s.TCPConn.SetReadDeadline(at)
}

// An uncertain hold may go on with a running call, but may not begin one.
func TestTrap30_TheFirstWriteToAReusedConnectionIsChecked(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	var b *bench
	makeUncertain := func() { b.publishHold(func(x *ownership.Term) { x.State = ownership.Uncertain }) }
	b, _ = setupReuse(t, up.addr, options{dial: func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return hookedSocket{conn.(*net.TCPConn), makeUncertain}, nil
	}})
	b.postAndAwaitIdle("/x")
	<-up.got
	resp, text := b.sendRequest("POST", "/x", "late")
	b.requireRefusal(resp, text, "uncertain")
	up.requireNoRequest(t)
}

func TestFC65_ALossResetsAReusedConnection(t *testing.T) {
	t.Parallel()
	received, ended := make(chan struct{}), make(chan error, 1)
	up := startTCPProvider(t, func(_ int64, c *net.TCPConn) {
		in := bufio.NewReader(c)
		for _, response := range []string{"HTTP/1.1 204 No Content\r\n\r\n", ""} {
			r, err := http.ReadRequest(in)
			if err != nil {
				return
			}
			io.Copy(io.Discard, r.Body)
			if response != "" {
				fmt.Fprint(c, response)
			}
		}
		close(received)
		_, err := in.ReadByte()
		ended <- err
	})
	b, _ := setupReuse(t, up.addr, options{})
	b.postAndAwaitIdle("/x")
	go func() {
		<-received
		b.publishHold(markLost)
		b.gate.Cut(b.hold.Term.Key)
	}()
	resp, text := b.sendRequest("POST", "/x", "plan")
	b.requireRefusal(resp, text, "outcome-unknown")
	require.ErrorIs(t, <-ended, syscall.ECONNRESET)
}
