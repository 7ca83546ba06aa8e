package localapi

import (
	"context"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// freePID is above the highest pid that Linux gives out.
const freePID = 1<<22 + 1

// tiedHold is a keeper with one hold that ends with its job. It runs in a bubble of synctest.
type tiedHold struct {
	Keeper
	t      *testing.T
	server *Server
	// stall delays each reading of the hold, as a sidecar does that is paused or waits for its disk.
	stall time.Duration

	mu          sync.Mutex
	held        node.Held
	isAbandoned bool
}

func startTiedHold(t *testing.T, b node.Binding) *tiedHold {
	b.Detach = time.Hour
	h := &tiedHold{t: t, held: node.Held{Term: ownership.Term{State: ownership.Owned}, Binding: b, NeedsRenewals: true}}
	h.server = &Server{root: t.Context(), cfg: Config{Keeper: h, Clock: clock.System(), Log: zap.NewNop()}}
	require.True(t, h.server.startJobWatch(h.held))
	return h
}

func (h *tiedHold) change(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f()
}

func (h *tiedHold) Held(ctx context.Context, _ ownership.Key) (held node.Held, err error) {
	var stall time.Duration
	h.change(func() { stall = h.stall })
	err = clock.Wait(ctx, clock.System(), stall)
	h.change(func() { held = h.held })
	return held, err
}

func (h *tiedHold) Reattach(_ context.Context, _ ownership.Key, _ uint32, b node.Binding) error {
	h.change(func() { h.held.Binding = b })
	return nil
}

func (h *tiedHold) Abandon(ownership.Key) { h.change(func() { h.isAbandoned = true }) }

func (h *tiedHold) renew() (end func()) {
	var held node.Held
	h.change(func() { held = h.held })
	return h.server.beginRenewal(h.t.Context(), held)
}

func (h *tiedHold) isAbandonedAfter(d time.Duration) (isAbandoned bool) {
	<-time.After(d)
	synctest.Wait()
	h.change(func() { isAbandoned = h.isAbandoned })
	return isAbandoned
}

func (h *tiedHold) requireKeptFor(d time.Duration) {
	h.t.Helper()
	require.False(h.t, h.isAbandonedAfter(d), "the hold has ended too early")
}

// requireEndAfterTimeout demands that the whole time is still to come.
func (h *tiedHold) requireEndAfterTimeout() {
	h.t.Helper()
	h.requireKeptFor(38 * time.Second)
	require.True(h.t, h.isAbandonedAfter(4*time.Second), "the hold has outlasted its job")
}

func TestRenewals_CountOnlyTheSilenceOfTheJob(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name    string
		binding node.Binding
		story   func(*tiedHold)
	}{
		{"the job never renews", node.Binding{}, func(*tiedHold) {}},
		{"a long script", node.Binding{}, func(h *tiedHold) {
			defer h.renew()()
			h.requireKeptFor(time.Hour)
		}},
		{"two scripts that overlap", node.Binding{}, func(h *tiedHold) {
			endFirst := h.renew()
			defer h.renew()()
			endFirst()
			h.requireKeptFor(time.Hour)
		}},
		{"a script that is shorter than a check", node.Binding{}, func(h *tiedHold) {
			h.requireKeptFor(30 * time.Second)
			h.renew()()
		}},
		{"a step under the lease", node.Binding{}, func(h *tiedHold) {
			h.change(func() { h.held.HasRunningStep = true })
			h.requireKeptFor(time.Hour)
			h.change(func() { h.held.HasRunningStep = false })
		}},
		{"an outage", node.Binding{}, func(h *tiedHold) {
			h.change(func() { h.held.Term.State = ownership.Uncertain })
			h.requireKeptFor(time.Hour)
			h.change(func() { h.held.Term.State = ownership.Owned })
		}},
		{"a pause of the sidecar", node.Binding{}, func(h *tiedHold) {
			h.change(func() { h.stall = time.Hour })
			h.requireKeptFor(time.Hour)
			h.change(func() { h.stall = 0 })
		}},
		{"a renewer that cannot reach the restarted sidecar", node.Binding{RenewerPID: os.Getpid()}, func(h *tiedHold) {
			h.requireKeptFor(10 * time.Minute)
			h.renew()()
		}},
		{"a renewer that has died during the restart", node.Binding{RenewerPID: freePID}, func(*tiedHold) {}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := startTiedHold(t, tt.binding)
				tt.story(h)
				h.requireEndAfterTimeout()
			})
		})
	}
}

func TestRenewals_ForgetAHoldThatHasEnded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := startTiedHold(t, node.Binding{})
		h.change(func() { h.held.NeedsRenewals = false })
		h.requireKeptFor(time.Minute)
		h.renew()()
		require.Empty(t, h.server.renewals.byHold)
	})
}
