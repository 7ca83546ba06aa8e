package proxy_test

import (
	"bytes"
	"net/http"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

// failedWrite is a proxy with the profile http, whose provider has responded to one PUT with 503.
type failedWrite struct {
	*bench
	address string
	id      string
}

// startFailingProvider responds to the first write with 503. Later writes succeed, and each read gets 404.
func startFailingProvider(t *testing.T) (address string) {
	var writes atomic.Int64
	up := startRecorder(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodGet:
			w.WriteHeader(http.StatusNotFound)
		case writes.Add(1) == 1:
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	return up.addr
}

// failOneWrite uses the window of the profile, so that the first proxy has hardly time to probe.
func failOneWrite(t *testing.T, path string, header ...string) failedWrite {
	return failOneWriteWith(t, startFailingProvider(t), optionsFromProfile(t, "http"), path, header...)
}

func failOneWriteWith(t *testing.T, address string, o options, path string, header ...string) failedWrite {
	b := setup(t, address, o)
	resp, _ := b.sendRequest("PUT", path, "plan 7", header...)
	require.Equal(t, http.StatusServiceUnavailable, resp.StatusCode)
	return failedWrite{b, address, b.journal.List(journal.Filter{State: effect.Unknown})[0].ID}
}

// restart returns the next proxy. Its window begins with the write too.
func (w failedWrite) restart(t *testing.T, address string, window time.Duration) failedWrite {
	return w.restartWith(t, address, withProbeWindow(optionsFromProfile(t, "http"), window))
}

func (w failedWrite) restartWith(t *testing.T, address string, o options) failedWrite {
	w.stop()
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
		w.requireNoSecretOnDisk(name)
	}
}

// requireNoSecretOnDisk stops the proxy.
func (w failedWrite) requireNoSecretOnDisk(name string) {
	w.t.Helper()
	w.stop()
	stored, err := os.ReadFile(w.file)
	require.NoError(w.t, err)
	require.False(w.t, bytes.Contains(stored, []byte("hunter2")), "the journal has the secret of %s", name)
}

// optionsWithOwnRoute has one route of the configuration, whose probe has a credential.
func optionsWithOwnRoute(t *testing.T, path string) options {
	routes := optionsFromProfile(t, "http").routes
	own := routes[slices.IndexFunc(routes, func(r route.Route) bool { return r.Name == "put" })]
	var login route.Template
	require.NoError(t, login.UnmarshalText([]byte("hunter2")))
	require.NoError(t, own.Probe.Path.UnmarshalText([]byte("/state")))
	own.Path, own.Probe.Headers = path, map[string]route.Template{"X-Login": login}
	return options{routes: []route.Route{own}, own: []string{own.Name}}
}

func TestProbe_GoesOnWithoutStoringSecretsOfTheConfiguration(t *testing.T) {
	t.Parallel()
	probes := make(chan *http.Request, 8)
	up := startRecorder(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			probes <- r
		}
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	address, o := up.addr+"/base-hunter2", optionsWithOwnRoute(t, "/hooks/hunter2")
	w := failOneWriteWith(t, address, o, "/hooks/hunter2")
	w.awaitEffect(isSaved)
	w.requireNoSecretOnDisk("the url, the path or the header")

	w.restartWith(t, address, withProbeWindow(o, time.Second))
	select {
	case probe := <-probes:
		require.Equal(t, "/base-hunter2/state", probe.URL.Path)
		require.Equal(t, "hunter2", probe.Header.Get("X-Login"))
	case <-time.After(time.Minute):
		require.Fail(t, "the probe has not gone on")
	}
}

func TestProbe_OfAnOwnRouteEndsUnlessTheConfigurationHasItsPath(t *testing.T) {
	t.Parallel()
	for name, paths := range map[string]struct{ before, after string }{
		"a placeholder":  {"/hooks/{token}", "/hooks/{token}"},
		"a changed path": {"/hooks/hunter2", "/hooks/other"},
	} {
		w := failOneWriteWith(t, startFailingProvider(t), optionsWithOwnRoute(t, paths.before), "/hooks/hunter2")
		w = w.restartWith(t, w.address, optionsWithOwnRoute(t, paths.after))
		w.awaitEffect(isSkipped)
		w.requireNoSecretOnDisk(name)
	}
}

func TestProbe_DoesNotGoOnAtAnotherServer(t *testing.T) {
	t.Parallel()
	other := startRecorder(t, http.NotFound)
	w := failOneWrite(t, "/plans/prod").restart(t, other.addr, time.Millisecond)
	w.awaitEffect(isSkipped)
	other.requireNoRequest(t)
}
