package proxy_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
	"github.com/forgeyard/concurrency/sidecar/journal"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const waitLog = "a request waits for the authority"

// giveGrace lets the hold outlast its hard deadline, under a policy.
func (b *bench) giveGrace(policy lease.OnUncleanEnd) {
	b.hold.Term.GraceUntil, b.hold.Term.OnUncleanEnd = b.hold.Term.Deadline.Add(time.Hour), policy
	b.resumeHold()
}

// suspendHold does what the keeper does at the hard deadline.
func (b *bench) suspendHold() {
	now := clock.System().Boot()
	b.publishHold(func(x *ownership.Term) {
		x.State = ownership.Uncertain
		x.UncertainAt = now
		x.Deadline = now
	})
	b.gate.Suspend(b.hold.Term.Key)
}

func (b *bench) resumeHold() { b.publishHold(func(*ownership.Term) {}) }

func (b *bench) loseHold(why ownership.Reason) {
	b.publishHold(func(x *ownership.Term) { x.State, x.Reason = ownership.Lost, why })
	b.gate.Cut(b.hold.Term.Key)
}

// caller is a connection to the proxy with one request.
type caller struct {
	net.Conn
	t testing.TB
}

func (b *bench) startRequest(method, body string) caller {
	conn, err := net.Dial("tcp", b.addr)
	require.NoError(b.t, err)
	b.t.Cleanup(func() { conn.Close() })
	require.NoError(b.t, conn.SetReadDeadline(time.Now().Add(2*time.Minute)))
	go fmt.Fprintf(conn, "%s %s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n\r\n%s", method, b.proxyPath("/plan"), b.addr, len(body), body)
	return caller{conn, b.t}
}

func (c caller) readResponse() *http.Response {
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	require.NoError(c.t, err)
	return resp
}

func (b *bench) listStates() (states []effect.State) {
	require.NoError(b.t, b.journal.WaitSettled(b.t.Context(), "L1"))
	for _, e := range b.journal.List(journal.Filter{}) {
		states = append(states, e.State)
	}
	return states
}

func TestWaitingWrite_LeavesOnceAfterTheConfirmation(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 100 << 10, 2 << 20} {
		up := startRecorder(t, nil)
		b := setup(t, up.addr, options{})
		b.giveGrace(lease.FreeAfter)
		b.suspendHold()
		body := strings.Repeat("x", size)
		c := b.startRequest("PUT", body)
		b.awaitLogMessage(waitLog, 1)
		require.Zero(t, b.gate.InFlight(b.hold.Term.Key), "it holds up no release")
		require.Empty(t, b.listStates(), "a crash leaves nothing unknown")
		up.requireNoRequest(t)
		b.resumeHold()
		require.Equal(t, http.StatusOK, c.readResponse().StatusCode)
		require.Equal(t, body, (<-up.got).body)
		up.requireNoRequest(t)
		require.Equal(t, []effect.State{effect.Succeeded}, b.listStates())
	}
}

func TestWaitingWrite_NeverLeavesAfterALoss(t *testing.T) {
	t.Parallel()
	for _, why := range []ownership.Reason{ownership.Revoked, ownership.Superseded, ownership.Expired} {
		up := startRecorder(t, nil)
		b := setup(t, up.addr, options{})
		b.giveGrace(lease.ReconcileAfter)
		b.suspendHold()
		c := b.startRequest("PUT", "v")
		b.awaitLogMessage(waitLog, 1)
		b.loseHold(why)
		require.Equal(t, http.StatusPreconditionFailed, c.readResponse().StatusCode)
		up.requireNoRequest(t)
	}
}

func TestWaitingWrite_EndsWhenItsCallerLeaves(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{})
	b.giveGrace(lease.ReconcileAfter)
	b.suspendHold()
	c := b.startRequest("PUT", "v")
	b.awaitLogMessage(waitLog, 1)
	c.Close()
	b.awaitLogMessage("effect refused", 1)
	b.resumeHold()
	require.Equal(t, http.StatusOK, b.startRequest("PUT", "later").readResponse().StatusCode)
	require.Equal(t, "later", (<-up.got).body)
	up.requireNoRequest(t)
}

func TestWaitingWrite_NeverLeavesAfterACloseThatTheServerHasMissed(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{})
	b.giveGrace(lease.ReconcileAfter)
	b.suspendHold()
	c := b.startRequest("PUT", "v")
	b.awaitLogMessage(waitLog, 1)
	_, err := io.WriteString(c, "\r\n") // net/http stops watching a connection at its next byte
	require.NoError(t, err)
	require.NoError(t, c.Conn.(*net.TCPConn).CloseWrite())
	b.resumeHold()
	require.Equal(t, http.StatusLocked, c.readResponse().StatusCode)
	up.requireNoRequest(t)
}

func TestWrite_OfAHoldWithoutAGraceIsRefusedAtOnce(t *testing.T) {
	t.Parallel()
	b := setup(t, startRecorder(t, nil).addr, options{})
	b.publishHold(func(x *ownership.Term) { x.State = ownership.Uncertain })
	require.Equal(t, http.StatusLocked, b.startRequest("PUT", "v").readResponse().StatusCode)
}

func TestWaitingWrite_KeepsALargeBodyOutOfMemory(t *testing.T) {
	t.Parallel()
	full := func(*os.File) (int64, error) { return 0, nil }
	b := setup(t, startRecorder(t, nil).addr, options{free: full})
	b.giveGrace(lease.ReconcileAfter)
	b.suspendHold()
	small := b.startRequest("PUT", strings.Repeat("x", 32<<10))
	b.awaitLogMessage(waitLog, 1)
	resp, text := b.sendRequest("PUT", "/plan", strings.Repeat("x", 32<<10+1))
	b.requireRefusal(resp, text, "uncertain")
	require.Contains(t, text, "disk of the sidecar is full")
	b.resumeHold()
	require.Equal(t, http.StatusOK, small.readResponse().StatusCode)
}

func TestWrite_WaitsIfALaterCheckRefusesIt(t *testing.T) {
	t.Parallel()
	for name, hook := range map[string]func(suspend func()) options{
		"after the intent": func(suspend func()) options {
			return options{confirm: func(context.Context, ownership.Term, effect.Effect) error { suspend(); return nil }}
		},
		"after the dial": func(suspend func()) options {
			confirm := func(context.Context, ownership.Term, effect.Effect) error { return nil }
			return options{
				confirm: confirm,
				dial: func(ctx context.Context, network, address string) (net.Conn, error) {
					suspend()
					return new(net.Dialer).DialContext(ctx, network, address)
				},
			}
		},
		"before the intent is checked": func(suspend func()) options {
			confirm := func(context.Context, ownership.Term, effect.Effect) error { return nil }
			return options{
				confirm: confirm,
				signer: func(ownership.Term) (string, time.Duration, error) {
					suspend()
					return "token", time.Hour, nil
				},
			}
		},
	} {
		up := startRecorder(t, nil)
		var b *bench
		b = setup(t, up.addr, hook(sync.OnceFunc(func() { b.suspendHold() })))
		b.hold.Term.Confirm = true
		b.giveGrace(lease.ReconcileAfter)
		c := b.startRequest("PUT", "v")
		b.awaitLogMessage(waitLog, 1)
		require.Equal(t, []effect.State{effect.Failed}, b.listStates(), name)
		up.requireNoRequest(t)
		b.resumeHold()
		require.Equal(t, http.StatusOK, c.readResponse().StatusCode, name)
		require.Equal(t, "v", (<-up.got).body, name)
		up.requireNoRequest(t)
	}
}

func TestWrite_AsksASilentAuthorityAgain(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		first    error
		hasGrace bool
		want     int
	}{
		"silent":        {keeper.ErrUnreachable, true, http.StatusOK},
		"without grace": {keeper.ErrUnreachable, false, http.StatusLocked},
		"rejected":      {errors.New("no"), true, http.StatusLocked},
	} {
		for _, isConfirmed := range []bool{true, false} {
			var calls atomic.Int64
			ask := func() error { return map[bool]error{true: c.first}[calls.Add(1) == 1] }
			o := options{confirm: func(context.Context, ownership.Term, effect.Effect) error { return ask() }}
			if !isConfirmed {
				o.signer = func(ownership.Term) (string, time.Duration, error) { return "token", time.Hour, ask() }
			}
			b := setup(t, startRecorder(t, nil).addr, o)
			b.hold.Term.Confirm = isConfirmed
			b.resumeHold()
			if c.hasGrace {
				b.giveGrace(lease.ReconcileAfter)
			}
			require.Equal(t, c.want, b.startRequest("PUT", "v").readResponse().StatusCode, "%s, confirm: %t", name, isConfirmed)
		}
	}
}

// respondSlowly sends the head of its response at once, and the body when finish is closed.
func respondSlowly(finish <-chan struct{}) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, "working\n")
		w.(http.Flusher).Flush()
		select {
		case <-finish:
			io.WriteString(w, "done\n")
		case <-r.Context().Done():
		}
	}
}

func TestSentWrite_KeepsItsResponseOnlyWhereASuccessorWaits(t *testing.T) {
	t.Parallel()
	for _, policy := range []lease.OnUncleanEnd{lease.ReconcileAfter, lease.FreeAfter, lease.CleanAfter, ""} {
		finish := make(chan struct{})
		b := setup(t, startRecorder(t, respondSlowly(finish)).addr, options{})
		b.giveGrace(policy)
		resp := b.startRequest("PUT", "v").readResponse()
		b.suspendHold()
		close(finish)
		text, err := io.ReadAll(resp.Body)
		if policy == lease.FreeAfter || policy == "" {
			require.Error(t, err, policy)
			continue
		}
		require.NoError(t, err)
		require.Equal(t, "working\ndone\n", string(text))
		require.Equal(t, []effect.State{effect.Succeeded}, b.listStates())
	}
}

func TestSentWrite_IsCutWhenItsSuspendedHoldIsLost(t *testing.T) {
	t.Parallel()
	b := setup(t, startRecorder(t, respondSlowly(nil)).addr, options{})
	b.giveGrace(lease.ReconcileAfter)
	resp := b.startRequest("PUT", "v").readResponse()
	b.suspendHold()
	b.loseHold(ownership.Revoked)
	_, err := io.ReadAll(resp.Body)
	require.Error(t, err)
}

func TestUpload_IsCutWhenItsHoldIsSuspended(t *testing.T) {
	t.Parallel()
	for _, size := range []int{8 << 20, queuedUpload} { // the kernel takes the whole of the second one
		b, accepted := setupNonReadingProvider(t, func(net.Conn) {}, func(net.Conn) {})
		b.giveGrace(lease.ReconcileAfter)
		c := b.startRequest("PUT", strings.Repeat("x", size))
		provider := <-accepted // before that, every byte may be acknowledged, and the upload would wait
		b.suspendHold()
		require.Equal(t, http.StatusGatewayTimeout, c.readResponse().StatusCode)
		_, err := io.Copy(io.Discard, provider)
		require.Error(t, err, "reset, not closed cleanly")
		require.Equal(t, effect.Unknown, b.awaitOutcome().State)
	}
}

func TestGatedRead_WaitsForTheConfirmation(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{routes: []route.Route{{Name: "plan", Path: "/plan", Kind: route.Read, Gate: route.GateAll}}})
	b.giveGrace(lease.ReconcileAfter)
	b.suspendHold()
	c := b.startRequest("GET", "")
	b.awaitLogMessage(waitLog, 1)
	up.requireNoRequest(t)
	b.resumeHold()
	require.Equal(t, http.StatusOK, c.readResponse().StatusCode)
}

func TestGatedRead_KeepsItsResponseIfAnotherLeaseOfItsJobHasReconcile(t *testing.T) {
	t.Parallel()
	for _, other := range []lease.OnUncleanEnd{lease.ReconcileAfter, lease.FreeAfter} {
		finish := make(chan struct{})
		gated := route.Route{Name: "plan", Path: "/plan", Kind: route.Read, Gate: route.GateAll}
		b := setup(t, startRecorder(t, respondSlowly(finish)).addr, options{routes: []route.Route{gated}})
		second := b.hold
		second.Term.Key = ownership.NewKey()
		second.Term.Lease = "L2"
		second.Term.OnUncleanEnd = other
		second.Job = &node.JobLeases{Held: []ownership.Key{b.hold.Term.Key, second.Term.Key}}
		b.hold.Job = second.Job
		b.gate.Publish(second)
		b.giveGrace(lease.FreeAfter)
		resp := b.startRequest("GET", "").readResponse()
		b.suspendHold()
		want := io.ErrUnexpectedEOF
		if other == lease.ReconcileAfter {
			close(finish) // only here: a read is cut in the background, so its end could overtake the cut
			want = nil
		}
		_, err := io.ReadAll(resp.Body)
		require.ErrorIs(t, err, want, other)
	}
}
