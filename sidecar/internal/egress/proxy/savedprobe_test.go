package proxy_test

import (
	"net/http"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

// failedWrite is a proxy with the profile http, whose provider has responded to one PUT with 503.
type failedWrite struct {
	*bench
	address string
	id      string
}

// failOneWrite uses the window of the profile, so that the first proxy has hardly time to probe. Later writes
// succeed, and each read gets 404.
func failOneWrite(t *testing.T, path string, header ...string) failedWrite {
	var writes atomic.Int64
	up := startRecorder(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodGet:
			w.WriteHeader(http.StatusNotFound)
		case writes.Add(1) == 1:
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	b := setup(t, up.addr, optionsFromProfile(t, "http"))
	resp, _ := b.sendRequest("PUT", path, "plan 7", header...)
	require.Equal(t, http.StatusServiceUnavailable, resp.StatusCode)
	return failedWrite{b, up.addr, b.journal.List(journal.Filter{State: effect.Unknown})[0].ID}
}

// restart returns the next proxy. Its window begins with the write too.
func (w failedWrite) restart(t *testing.T, address string, window time.Duration) failedWrite {
	w.stop()
	o := withProbeWindow(optionsFromProfile(t, "http"), window)
	o.file = w.file
	return failedWrite{setup(t, address, o), address, w.id}
}

func (w failedWrite) getEffect() effect.Effect {
	e, _ := w.journal.Get(w.id)
	return e
}

func (w failedWrite) awaitEffect(isReady func(effect.Effect) bool) {
	w.t.Helper()
	require.Eventually(w.t, func() bool { return isReady(w.getEffect()) }, time.Minute, 5*time.Millisecond)
}

func isSaved(e effect.Effect) bool   { return e.SavedProbe != "" }
func isSkipped(e effect.Effect) bool { return e.ProbePlan.State == effect.ProbeSkipped }

func TestProbe_IsPlannedWithTheOutcome(t *testing.T) {
	t.Parallel()
	e := failOneWrite(t, "/plans/prod").getEffect()
	require.True(t, e.HasScheduledProbe())
	require.WithinRange(t, e.ProbePlan.DueAt.Add(-5*time.Minute), e.StartedAt, e.SettledAt)
}

func TestProbe_GoesOnAfterARestart(t *testing.T) {
	t.Parallel()
	const window = 3 * time.Second // a missing result is proof for eight of them
	w := failOneWrite(t, "/plans/prod")
	e := w.restart(t, w.address, window).awaitReconciled()
	require.Equal(t, effect.Failed, e.Observed)
	require.GreaterOrEqual(t, e.SettledAt.Sub(e.StartedAt), window)
	require.Empty(t, e.SavedProbe)
}

func TestProbe_RemembersALaterWriteAfterARestart(t *testing.T) {
	t.Parallel()
	w := failOneWrite(t, "/plans/prod")
	w.awaitEffect(isSaved)
	resp, _ := w.sendRequest("PUT", "/plans/prod", "plan 8")
	require.Equal(t, http.StatusOK, resp.StatusCode)

	w = w.restart(t, w.address, time.Minute)
	const message = "looked for the outcome of an effect"
	require.Eventually(t, func() bool { return w.logs.FilterMessage(message).Len() > 0 }, time.Minute, 5*time.Millisecond)
	require.Equal(t, "differs", w.logs.FilterMessage(message).All()[0].ContextMap()["seen"])
}

func TestProbe_IsNotSavedWithCredentials(t *testing.T) {
	t.Parallel()
	for name, w := range map[string]failedWrite{
		"a known header": failOneWrite(t, "/plans/prod", "Authorization", "Bearer hunter2"),
		"another header": failOneWrite(t, "/plans/prod", "X-Acme-Login", "hunter2"),
		"the query":      failOneWrite(t, "/plans/prod?login=hunter2"),
	} {
		w = w.restart(t, w.address, time.Millisecond)
		w.awaitEffect(isSkipped)
		require.Equal(t, effect.Unknown, w.getEffect().State, name)
		w.stop()
		stored, err := os.ReadFile(w.file)
		require.NoError(t, err)
		require.NotContains(t, string(stored), "hunter2", name)
	}
}

func TestProbe_DoesNotGoOnAtAnotherServer(t *testing.T) {
	t.Parallel()
	other := startRecorder(t, http.NotFound)
	w := failOneWrite(t, "/plans/prod").restart(t, other.addr, time.Millisecond)
	w.awaitEffect(isSkipped)
	other.requireNoRequest(t)
}
