package forward_test

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/egresstest"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/forward"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/stale"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/journal"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// patience bounds every wait for what must happen.
const patience = time.Minute

// bench is one forwarder with a real gate, a real journal and one hold.
type bench struct {
	clock      clock.Clock   // of the forwarder
	skipped    *atomic.Int64 // nanoseconds by which its readings are ahead
	t          *testing.T
	dir        string
	gate       *gate.Gate
	journal    *journal.Journal
	forward    *forward.Forwarder
	hold       node.Entry
	stop       func()
	stale      *stale.Counter
	pending    *egress.Pending
	deliveries *egress.Deliveries
	served     forward.Provider // by the last start
	isPaused   *atomic.Bool     // a stop lets no connection of a job in

	gateWaits chan struct{} // a connection has begun to wait for its hold
}

// setup forwards to a device at url, which all scopes may use.
func setup(t *testing.T, url string, commit func(func() error) error) *bench {
	t.Helper()
	return setupWith(t, forward.Provider{Name: "console", URL: url}, commit)
}

func setupWith(t *testing.T, p forward.Provider, commit func(func() error) error) *bench {
	t.Helper()
	dir, err := os.MkdirTemp("", "fy-forward-") // a socket's path must be short
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	b := &bench{t: t, dir: dir, clock: sidecartest.PatientClock(), skipped: new(atomic.Int64), isPaused: new(atomic.Bool), gateWaits: make(chan struct{}, 1)}
	b.gate = gate.New(sidecartest.ReportingClock(b.gateWaits))
	b.openJournal(commit)
	t.Cleanup(func() { b.journal.Close() })
	sc, err := scope.Parse("acme/device:pixel-7")
	require.NoError(t, err)
	now := clock.System().Boot()
	b.hold = node.Entry{Term: ownership.Term{
		Key:         ownership.NewKey(),
		Scope:       sc,
		UID:         uint32(os.Getuid()),
		Lease:       "L1",
		Epoch:       42,
		State:       ownership.Owned,
		UncertainAt: now.Add(time.Minute),
		Deadline:    now.Add(2 * time.Minute),
	}}
	b.publish(func(*ownership.Term) {})
	b.start(p)
	t.Cleanup(func() { b.stop() })
	return b
}

func (b *bench) openJournal(commit func(func() error) error) {
	var err error
	b.journal, err = journal.Open(journal.Config{Path: filepath.Join(b.dir, "journal.db"), Clock: clock.System(), Log: zaptest.NewLogger(b.t), Commit: commit, FlushEvery: time.Hour})
	require.NoError(b.t, err)
}

func (b *bench) reopenJournal() {
	require.NoError(b.t, b.journal.Close())
	b.openJournal(nil)
}

func setupPatient(t *testing.T, url string) *bench { return setup(t, url, nil) }

// setupWithTimeouts is setup for a test that waits for a timeout of the forwarder.
func setupWithTimeouts(t *testing.T, url string) *bench {
	t.Helper()
	exectest.SkipIfShort(t)
	b := setup(t, url, nil)
	b.stop()
	b.clock = clock.System()
	b.start(forward.Provider{Name: "console", URL: url})
	return b
}

// start runs a forwarder, as a process would.
func (b *bench) start(p forward.Provider) {
	var err error
	b.served = p
	b.stale = stale.NewCounter()
	b.pending = &egress.Pending{}
	b.deliveries = egresstest.NewDeliveries(b.gate)
	b.forward, err = forward.New(forward.Config{
		Deliveries:  b.deliveries,
		Pending:     b.pending,
		Stale:       b.stale,
		Interrupted: b.journal.ListInterrupted(),
		Node:        "n1",
		Providers:   []forward.Provider{p},
		Gate:        b.gate,
		Journal:     b.journal,
		Clock:       skippingClock{b.clock, b.skipped},
		Log:         zaptest.NewLogger(b.t),
		Registerer:  prometheus.NewRegistry(),
		TTL:         15 * time.Second,
		Dir:         filepath.Join(b.dir, "sockets"),
	})
	require.NoError(b.t, err)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- b.forward.Serve(ctx) }()
	b.stop = func() {
		cancel()
		select {
		case err := <-ended:
			require.NoError(b.t, err)
			ended <- nil // for whoever stops it again
		case <-time.After(patience):
			require.FailNow(b.t, "the forwarder does not stop")
		}
	}
}

// publish shows the gate the hold, changed.
func (b *bench) publish(change func(*ownership.Term)) {
	e := b.hold
	change(&e.Term)
	b.gate.Publish(e)
}

// lose is what the keeper does when a hold is lost.
func (b *bench) lose() {
	b.publish(func(t *ownership.Term) { t.State, t.Reason = ownership.Lost, ownership.Revoked })
	b.gate.Cut(b.hold.Term.Key)
}

// release is what the keeper does when a hold is given back.
func (b *bench) release() {
	b.publish(func(t *ownership.Term) { t.State, t.Reason = ownership.Releasing, ownership.ReleasedByCaller })
	b.gate.HangUp(b.hold.Term.Key)
}

func (b *bench) address() string {
	b.t.Helper()
	address := b.forward.Addresses(b.hold.Term.Key)["console"]
	require.NotEmpty(b.t, address)
	return address
}

// dial connects as the holder.
func (b *bench) dial() *net.TCPConn {
	b.t.Helper()
	c, err := net.Dial("tcp", b.address())
	require.NoError(b.t, err)
	require.NoError(b.t, c.SetDeadline(time.Now().Add(patience)))
	b.t.Cleanup(func() { c.Close() })
	return c.(*net.TCPConn)
}

// turnedAway connects and is reset: as soon as the connection stands, so that
// already the dial may tell.
func (b *bench) turnedAway(address string) {
	b.t.Helper()
	c, err := net.Dial("tcp", address)
	if err == nil {
		defer c.Close()
		require.NoError(b.t, c.SetDeadline(time.Now().Add(patience)))
		_, err = c.Read(make([]byte, 1))
	}
	require.ErrorIs(b.t, err, syscall.ECONNRESET, "a clean end would look like an answer")
}

// idle waits until nothing is in flight.
func (b *bench) idle() {
	b.t.Helper()
	select {
	case <-b.gate.Idle(b.hold.Term.Key):
	case <-time.After(patience):
		require.FailNow(b.t, "a connection is still in flight")
	}
}

// only is the one effect that was recorded, settled.
func (b *bench) only() effect.Effect {
	b.t.Helper()
	b.idle()
	all := b.journal.List(journal.Filter{})
	require.Len(b.t, all, 1)
	require.False(b.t, all[0].Open())
	require.Equal(b.t, effect.ManualOnly, all[0].Safety)
	return all[0]
}

// device listens and hands over each connection.
func device(t *testing.T) (url string, conns <-chan *net.TCPConn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	out := make(chan *net.TCPConn, 16)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			t.Cleanup(func() { c.Close() })             // it must not end because nobody refers to it any more
			_ = c.SetDeadline(time.Now().Add(patience)) // it is open
			out <- c.(*net.TCPConn)
		}
	}()
	return "tcp://" + l.Addr().String(), out
}

// read reads exactly so many bytes.
func read(t *testing.T, from io.Reader, n int) string {
	t.Helper()
	text := make([]byte, n)
	_, err := io.ReadFull(from, text)
	require.NoError(t, err)
	return string(text)
}

func write(t *testing.T, to io.Writer, text string) {
	t.Helper()
	_, err := to.Write([]byte(text))
	require.NoError(t, err)
}

// restartWithTimeouts is for a test that waits for a timer of the forwarder.
func (b *bench) restartWithTimeouts(p forward.Provider) {
	b.stop()
	b.clock = clock.System()
	b.start(p)
}

// skippingClock lets a test pass time without a wait. Its timers do not notice that.
type skippingClock struct {
	clock.Clock
	skipped *atomic.Int64
}

func (c skippingClock) Boot() boottime.Instant {
	return c.Clock.Boot().Add(time.Duration(c.skipped.Load()))
}
