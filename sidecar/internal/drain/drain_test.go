package drain_test

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/drain"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const timeout = 25 * time.Second

type fixture struct {
	drain.Stop
	t        *testing.T
	advance  func(time.Duration)
	logs     *observer.ObservedLogs
	cutShort chan struct{}
	ended    chan struct{}
}

func setup(t *testing.T) *fixture {
	c := clocktest.New(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC))
	core, logs := observer.New(zap.InfoLevel)
	f := &fixture{t: t, advance: func(d time.Duration) { c.Advance(d) }, logs: logs, cutShort: make(chan struct{}), ended: make(chan struct{})}
	limit := drain.Limit{Begin: func() time.Duration { return timeout }, CutShort: f.cutShort}
	f.Stop = drain.Stop{Limit: limit, Gate: gate.New(c), Pending: &egress.Pending{}, Entrance: drain.NewEntrance(c), Clock: c, Log: zap.New(core)}
	return f
}

// admit begins a call under a new hold.
func (f *fixture) admit() gate.Permit {
	prod, err := scope.Parse("acme/environment:prod")
	require.NoError(f.t, err)
	later := f.Clock.Boot().Add(time.Hour)
	term := ownership.Term{Key: ownership.NewKey(), Scope: prod, Lease: "L", State: ownership.Owned, UncertainAt: later, Deadline: later}
	f.Gate.Publish(node.Entry{Term: term})
	permit, refused := f.Gate.Admit(term.Key)
	require.Nil(f.t, refused)
	return permit
}

func (f *fixture) beginStop() {
	go func() {
		defer close(f.ended)
		f.Await(f.t.Context())
	}()
	synctest.Wait()
}

func (f *fixture) hasStopped() bool {
	synctest.Wait()
	select {
	case <-f.ended:
		return true
	default:
		return false
	}
}

func TestAwait_ServesUntilNothingIsInFlight(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := setup(t)
		first := f.admit()
		f.beginStop()
		require.Equal(t, []any{"acme/environment:prod"}, f.logs.All()[0].ContextMap()["scopes"])
		second := f.admit()
		first.Done()
		require.False(t, f.hasStopped())
		require.True(t, f.Entrance.Enter())
		f.advance(time.Second)

		second.Done()
		require.True(t, f.hasStopped())
		require.False(t, f.Entrance.Enter())
	})
}

func TestAwait_FinishesACallThatWasAcceptedJustBefore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := setup(t)
		require.True(t, f.Entrance.Enter())
		f.beginStop()
		require.False(t, f.Entrance.Enter())
		late := f.admit()
		f.advance(time.Second)
		require.False(t, f.hasStopped())

		late.Done()
		require.True(t, f.hasStopped())
	})
}

func TestAwait_LeavesTimeForTheWriteAfterASlowOne(t *testing.T) {
	t.Parallel()
	for name, isHandlerLate := range map[string]bool{"the handler returns first": false, "the stop wakes first": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := setup(t)
				write := f.admit()
				slow := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
					f.beginStop()
					f.advance(time.Second)
					if isHandlerLate {
						write.Done()
						synctest.Wait()
					}
				})
				f.Entrance.WrapHandler(slow).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("PUT", "/", nil))
				if !isHandlerLate {
					write.Done()
				}
				require.False(t, f.hasStopped())
				require.Equal(t, "close", f.readConnectionHeader())

				f.advance(time.Second)
				require.True(t, f.hasStopped())
			})
		})
	}
}

func TestAwait_WaitsForWorkWithoutAPermit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := setup(t)
		f.Pending.Begin()
		f.beginStop()
		require.False(t, f.hasStopped())
		admitted := f.admit()
		f.Pending.End()
		require.False(t, f.hasStopped())

		admitted.Done()
		require.True(t, f.hasStopped())
	})
}

func TestAwait_FinishesAWriteOnAnIdleConnection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := setup(t)
		var late gate.Permit
		f.StopKeepAlives = func(context.Context) { late = f.admit() }
		f.beginStop()
		require.False(t, f.hasStopped())

		late.Done()
		require.True(t, f.hasStopped())
	})
}

func TestAwait_PausesNewWritesInItsLastTenSeconds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := setup(t)
		var hasClosedIdle atomic.Bool
		f.CloseIdleConnections = func() { hasClosedIdle.Store(true) }
		running := f.admit()
		require.False(t, f.Entrance.IsStopping())
		f.beginStop()
		require.True(t, f.Entrance.IsStopping())
		f.advance(timeout - 11*time.Second)
		require.False(t, f.hasStopped())
		require.Empty(t, f.readConnectionHeader())

		f.advance(time.Second)
		require.False(t, f.hasStopped())
		require.Equal(t, "close", f.readConnectionHeader())
		require.True(t, hasClosedIdle.Load())
		require.False(t, f.Entrance.IsShut())
		running.Done()
		require.True(t, f.hasStopped())
		require.Zero(t, f.logs.FilterMessageSnippet("cuts").Len())
	})
}

// readConnectionHeader sends a request on an open connection.
func (f *fixture) readConnectionHeader() string {
	response := httptest.NewRecorder()
	f.Entrance.WrapHandler(http.NotFoundHandler()).ServeHTTP(response, httptest.NewRequest("PUT", "/", nil))
	return response.Header().Get("Connection")
}

func TestAwait_ResumesIfALongCallBeginsAtTheIdleMoment(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := setup(t)
		require.True(t, f.Entrance.Enter())
		f.beginStop()
		late := f.admit()
		entered := make(chan bool, 1)
		go func() { entered <- f.Entrance.AwaitEntry(t.Context()) }()
		f.advance(250 * time.Millisecond)
		require.False(t, f.hasStopped())
		require.Empty(t, entered)

		f.advance(time.Second)
		require.True(t, <-entered)
		f.advance(time.Second)
		late.Done()
		require.True(t, f.hasStopped())
	})
}

func TestAwait_WaitsBrieflyForAGrant(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := setup(t)
		f.Gate.Publish(node.Entry{Term: ownership.Term{Key: ownership.NewKey(), State: ownership.Acquiring}})
		f.beginStop()
		require.False(t, f.hasStopped())
		f.advance(2 * time.Second)
		require.True(t, f.hasStopped())
	})
}

func TestAwait_EndsAtItsTimeoutOrWhenCutShort(t *testing.T) {
	t.Parallel()
	for _, end := range []func(*fixture){func(f *fixture) { f.advance(time.Second) }, func(f *fixture) { close(f.cutShort) }} {
		synctest.Test(t, func(t *testing.T) {
			f := setup(t)
			defer f.admit().Done()
			f.beginStop()
			f.advance(timeout - time.Second)
			require.False(t, f.hasStopped())

			end(f)
			require.True(t, f.hasStopped())
			require.Equal(t, 1, f.logs.FilterMessageSnippet("cuts what is still in flight").Len())
		})
	}
}

func TestEntrance_LeavesLaterConnectionsToTheNextProcess(t *testing.T) {
	t.Parallel()
	f := setup(t)
	own, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	kept, err := own.File()
	require.NoError(t, err)
	defer kept.Close()
	l := f.Entrance.Wrap(own)
	accepted := make(chan error, 1)
	go func() {
		_, err := l.Accept()
		accepted <- err
	}()

	f.Await(t.Context())
	require.True(t, f.Entrance.HasShutPort(own.Addr().(*net.TCPAddr).AddrPort().Port()))
	caller, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	defer caller.Close()
	require.Empty(t, accepted, "the server must not end before the stop")
	require.NoError(t, l.Close())
	require.ErrorIs(t, <-accepted, net.ErrClosed)

	next, err := net.FileListener(kept)
	require.NoError(t, err)
	defer next.Close()
	served, err := next.Accept()
	require.NoError(t, err)
	defer served.Close()
	require.Equal(t, caller.LocalAddr().String(), served.RemoteAddr().String())
}
