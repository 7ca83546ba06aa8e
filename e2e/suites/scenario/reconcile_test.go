package scenario_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
)

const guarded = "acme/merge-target:main" // what acquire asks for

// startReconcilingBench starts a bench in which an unclean end blocks the scope.
func startReconcilingBench(t *testing.T, rules ...any) *bench {
	t.Helper()
	return startBenchWith(t, cluster.Serving{
		Policy: map[string]any{"version": 1, "rules": rules},
		Timing: map[string]any{"sweep": "200ms", "sweep_grace": "500ms"},
	})
}

// hangingProvider answers nothing on /hang, and everything else at once.
type hangingProvider struct {
	hung   chan struct{}
	answer chan struct{} // closed: it answers after all
	over   chan struct{}
}

func serveMute(t *testing.T) (*hangingProvider, string) {
	t.Helper()
	m := &hangingProvider{hung: make(chan struct{}, 16), answer: make(chan struct{}), over: make(chan struct{})}
	srv := httptest.NewServer(m)
	t.Cleanup(func() { close(m.over); srv.Close() })
	return m, srv.URL
}

// ServeHTTP implements http.Handler.
func (m *hangingProvider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if strings.HasSuffix(r.URL.Path, "/hang") {
		m.hung <- struct{}{}
		select {
		case <-m.answer:
		case <-m.over:
			return
		case <-r.Context().Done():
			return
		}
	}
	w.WriteHeader(http.StatusCreated)
}

// holderAndWaiter is a node that works on the scope, and one that waits for it.
type holderAndWaiter struct {
	*bench
	worker, other *cluster.Sidecar
	provider      *hangingProvider
	held          *pb.HoldEvent
	client        *client.Client // of the other node
}

func newTenure(t *testing.T, rules ...any) *holderAndWaiter {
	t.Helper()
	b := startReconcilingBench(t, rules...)
	m, url := serveMute(t)
	providers := []cluster.Provider{{Name: "store", URL: url}}
	w := &holderAndWaiter{bench: b, provider: m}
	w.worker = b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession(), Providers: providers})
	w.other = b.StartSidecar(cluster.SidecarConfig{Node: "node-b", Session: longSession(), Providers: providers})
	var err error
	w.client, err = client.Dial(w.other.Socket)
	require.NoError(t, err)
	t.Cleanup(func() { w.client.Close() })
	w.held = acquireMergeTarget(t, w.worker, "deployer")
	return w
}

// sendWrite sends one mutation under the worker's hold and returns the status, or 0.
func (w *holderAndWaiter) sendWrite(path string) int {
	w.t.Helper()
	req, err := http.NewRequestWithContext(w.t.Context(), http.MethodPut, w.held.GetBaseUrls()["store"]+path, strings.NewReader("plan"))
	require.NoError(w.t, err)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0 // the sidecar was killed
	}
	defer resp.Body.Close()
	return resp.StatusCode
}

// outcomesOnDisk waits until the worker's journal has written how its only call went.
// An outcome rides along with the next intent, so another scope makes one.
func (w *holderAndWaiter) outcomesOnDisk() {
	w.t.Helper()
	local := w.worker.Local()
	w.waitUntil("the call has no outcome", func() bool {
		known, err := local.Effects(w.t.Context())
		require.NoError(w.t, err)
		return len(known.GetEffects()) == 1 && known.GetEffects()[0].GetState() == string(effect.Succeeded)
	})
	other, err := local.Acquire(timeoutContext(w.t, waitTimeout), &pb.HoldRequest{Scope: "acme/merge-target:other", Pid: int32(os.Getpid())})
	require.NoError(w.t, err)
	require.Equal(w.t, http.StatusCreated, sendPlan(w.t, other.GetBaseUrls()["store"]+"/plans/other"))
}

// waitUntil polls until cond is true.
func (w *holderAndWaiter) waitUntil(problem string, cond func() bool) {
	w.t.Helper()
	require.True(w.t, poll.Until(time.Minute, 100*time.Millisecond, cond), problem)
}

// readEvidence asks the other node's sidecar.
func (w *holderAndWaiter) readEvidence() client.Evidence {
	w.t.Helper()
	s, err := scope.Parse(guarded)
	require.NoError(w.t, err)
	e, err := w.client.Evidence(w.t.Context(), s)
	require.NoError(w.t, err)
	return e
}

// untilEvidence waits until the authority has what want describes.
func (w *holderAndWaiter) untilEvidence(problem string, want func(client.Evidence) bool) client.Evidence {
	w.t.Helper()
	var last client.Evidence
	w.waitUntil(problem, func() bool { last = w.readEvidence(); return want(last) })
	return last
}

func isBlocked(e client.Evidence) bool { return e.Record.State == lease.Blocked }
func isOpen(e client.Evidence) bool    { return e.Record.State == lease.Open }

// TestI6_AKilledNodeThatReturnsSettlesByItself: the end of the lease blocks the
// scope; the node comes back, knows of every call that it was answered, and the
// scope reopens without a person.
func TestI6_AKilledNodeThatReturnsSettlesByItself(t *testing.T) {
	t.Parallel()
	w := newTenure(t)
	require.Equal(t, http.StatusCreated, w.sendWrite("/plans/prod"))
	w.outcomesOnDisk()
	require.NoError(t, w.worker.Kill())
	left := w.untilEvidence("it was not blocked", isBlocked)
	require.Len(t, left.Unsettled, 1)
	require.False(t, left.Complete)
	require.NoError(t, w.worker.Restart(t.Context()))
	w.untilEvidence("it did not reopen", isOpen)
	next := acquireMergeTarget(t, w.other, "successor")
	require.Greater(t, next.GetEpoch(), w.held.GetEpoch())
}

// TestI6_AnUnknownEffectKeepsTheScopeBlockedUntilItIsResolved: the node dies in
// the middle of a call. It returns and says what it does not know; a controller
// claims the scope, looks and reopens it. The call has no key, so it needs no outcome.
func TestI6_AnUnknownEffectKeepsTheScopeBlockedUntilItIsResolved(t *testing.T) {
	t.Parallel()
	w := newTenure(t)
	go w.sendWrite("/plans/hang")
	<-w.provider.hung
	w.untilEvidence("the open effect was not reported", func(e client.Evidence) bool { return len(e.Effects) == 1 })
	require.NoError(t, w.worker.Kill())
	w.untilEvidence("it was not blocked", isBlocked)
	require.NoError(t, w.worker.Restart(t.Context()))
	left := w.untilEvidence("the node did not account for it", func(e client.Evidence) bool { return e.Complete })
	require.True(t, isBlocked(left))
	require.Equal(t, 1, left.Unsettled[0].Unknown)
	require.Len(t, left.Effects, 1)
	require.EqualValues(t, "unknown", left.Effects[0].Effect.State)

	s, err := scope.Parse(guarded)
	require.NoError(t, err)
	var refused *client.RefusedError
	_, err = w.client.Acquire(t.Context(), s)
	require.ErrorAs(t, err, &refused, "work is not admitted")
	require.Equal(t, "blocked", refused.Reason)
	h, err := w.client.Acquire(t.Context(), s, client.ToReconcile())
	require.NoError(t, err)
	require.Greater(t, uint64(h.Token()), w.held.GetEpoch())
	require.NoError(t, h.Reopen(t.Context(), "nothing of the plan is there"))
	_, err = h.Release(t.Context())
	require.NoError(t, err)
	require.True(t, isOpen(w.readEvidence()))
	acquireMergeTarget(t, w.other, "successor")
	local := cluster.NewLocal(w.worker.Socket)
	w.waitUntil("its node did not learn of it", func() bool {
		known, err := local.Effects(t.Context())
		return err == nil && len(known.GetEffects()) > 0 && known.GetEffects()[0].GetState() == "reconciled"
	})
}

// TestI6_ANodeWithAnotherJournalAccountsForNothing: what it does not know it
// must not call settled.
func TestI6_ANodeWithAnotherJournalAccountsForNothing(t *testing.T) {
	t.Parallel()
	w := newTenure(t)
	require.Equal(t, http.StatusCreated, w.sendWrite("/plans/prod"))
	w.outcomesOnDisk()
	require.NoError(t, w.worker.Kill())
	w.untilEvidence("it was not blocked", isBlocked)
	require.NoError(t, os.Remove(filepath.Join(w.Dir, "node-a", "journal.db")))
	require.NoError(t, w.worker.Restart(t.Context()))
	local := cluster.NewLocal(w.worker.Socket)
	w.waitUntil("the node did not come back", func() bool {
		st, err := local.Status(t.Context())
		return err == nil && st.GetState() == "confirmed"
	})
	polled := time.Now().Add(2 * time.Second) // several polls of the returned node
	w.waitUntil("time goes on", func() bool {
		left := w.readEvidence()
		require.True(t, isBlocked(left))
		require.False(t, left.Complete)
		return time.Now().After(polled)
	})
}

// perEffect is the rule of scopes that want safety against pauses between the
// last check and the send.
func perEffect() map[string]any {
	return map[string]any{"match": "acme/*", "why": "scenarios", "on_unclean_end": "reconcile", "confirm": "per-effect"}
}

// TestI6_AConfirmedEffectIsEvidenceBeforeTheProviderSeesIt, so that a node that
// stops at that moment leaves complete evidence.
func TestI6_AConfirmedEffectIsEvidenceBeforeTheProviderSeesIt(t *testing.T) {
	t.Parallel()
	w := newTenure(t, perEffect())
	require.Equal(t, http.StatusCreated, w.sendWrite("/plans/prod"))
	go w.sendWrite("/plans/hang")
	<-w.provider.hung
	left := w.readEvidence() // no heartbeat is waited for
	require.Equal(t, "PUT /plans/hang", left.Effects[0].Effect.Operation)
	require.EqualValues(t, "started", left.Effects[0].Effect.State)
	require.NoError(t, w.worker.Pause())
	left = w.untilEvidence("it was not blocked", isBlocked)
	require.True(t, left.Complete, "nothing can have left that is not here")
	require.NoError(t, w.worker.Wake(t.Context()))
	left = w.untilEvidence("the node did not account for it", func(e client.Evidence) bool { return len(e.Unsettled) == 1 && e.Unsettled[0].Accounted })
	require.Equal(t, 1, left.Unsettled[0].Unknown)
	require.True(t, isBlocked(left))
}

// TestI4_WithoutTheAuthorityAConfirmedScopeSendsNothing, although its lease
// still lasts.
func TestI4_WithoutTheAuthorityAConfirmedScopeSendsNothing(t *testing.T) {
	t.Parallel()
	w := newTenure(t, perEffect())
	require.Equal(t, http.StatusCreated, w.sendWrite("/plans/prod"))
	require.NoError(t, w.Authority.Pause())
	require.Equal(t, http.StatusLocked, w.sendWrite("/plans/prod"))
	require.NoError(t, w.Authority.Resume())
}

// TestFC11_NobodyIsGrantedWhileGuardedWorkRuns: the holder releases in the
// middle of a call; the scope is somebody else's only after its answer.
//
// Field case FC-11: The lock was released while the guarded work was still running
// (https://github.com/kubernetes/client-go/issues/728, https://github.com/kubernetes/kubernetes/issues/139991).
// Here: A release needs a quiescence receipt: no call is running and no child process is left. Otherwise the lease runs
// to its deadline.
//
// Promise: A scope is released only after the work under it has ended, even if that work was cancelled. The outcome of
// a command is unknown if it crashes or is killed, or if its forgeyard run is killed. That includes a kill because the
// lease is lost.
// Limit: Work can outlive its command, also one that has ended after TERM. A command also counts as ended if a part of
// it was killed and its exit code hides that, as with make. With the policy free, the next holder starts after a killed
// command too. So it does after a crash with nothing unknown.
func TestFC11_NobodyIsGrantedWhileGuardedWorkRuns(t *testing.T) {
	t.Parallel()
	w := newTenure(t)
	answered := make(chan int, 1)
	go func() { answered <- w.sendWrite("/plans/hang") }()
	<-w.provider.hung
	released := make(chan error, 1)
	go func() {
		_, err := cluster.NewLocal(w.worker.Socket).Release(t.Context(), w.held.GetHoldKey())
		released <- err
	}()
	w.waitUntil("it does not settle", func() bool { return w.sendWrite("/plans/prod") == http.StatusPreconditionFailed })
	s, err := scope.Parse(guarded)
	require.NoError(t, err)
	var busy *client.BusyError
	_, err = w.client.Acquire(t.Context(), s)
	require.ErrorAs(t, err, &busy)
	require.Empty(t, released, "it is in flight")
	close(w.provider.answer)
	require.Equal(t, http.StatusCreated, <-answered)
	require.NoError(t, <-released)
	_, err = w.client.Acquire(t.Context(), s)
	require.NoError(t, err, "the end was clean: nothing is to be reconciled")
}
