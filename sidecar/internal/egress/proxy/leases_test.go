package proxy_test

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
	"github.com/forgeyard/concurrency/sidecar/journal"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// addLease gives the job of b a second hold.
func (b *bench) addLease() node.Entry {
	other := b.hold
	sc, err := scope.Parse("acme/environment:other")
	require.NoError(b.t, err)
	other.Term.Key = ownership.NewKey()
	other.Term.Scope = sc
	other.Term.Lease = "L2"
	b.hold.Job = &node.JobLeases{Held: []ownership.Key{b.hold.Term.Key, other.Term.Key}}
	b.gate.Publish(b.hold, other)
	return other
}

func TestLeases_AWriteNeedsEachOfItsJob(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, func(http.ResponseWriter, *http.Request) {})
	b := setup(t, up.addr, options{})
	other := b.addLease()
	for state, code := range map[ownership.State]string{ownership.Uncertain: "uncertain", ownership.Lost: "lost"} {
		other.Term.State = state
		b.gate.Publish(other)
		resp, body := b.sendRequest("PUT", "/a", "plan")
		b.requireRefusal(resp, body, code)
		require.Contains(t, body, "acme/environment:other")
	}
	up.requireNoRequest(t)
	for _, e := range b.journal.List(journal.Filter{}) {
		require.True(t, e.Refused, "it is refused before its intent")
	}
	require.Zero(t, b.gate.InFlight(b.hold.Term.Key))
}

func TestLeases_ARetrySettlesTheOutcomeForEach(t *testing.T) {
	t.Parallel()
	for _, header := range [][]string{nil, {"Idempotency-Key", "v41"}} {
		b, _ := setupWithReplies(t, optionsFromProfile(t, "http"), reply{}, reply{}, reply{status: 204})
		other := b.addLease()
		countUnknown := func(lease string) int {
			_, unknown := b.journal.Counts(lease)
			return unknown
		}
		b.sendRequest("PUT", "/a", "plan", header...)
		require.Equal(t, 1, countUnknown(b.hold.Term.Lease))
		require.Equal(t, 1, countUnknown(other.Term.Lease))
		b.sendRequest("PUT", "/a", "plan", header...)
		b.sendRequest("PUT", "/a", "plan", header...)
		require.Zero(t, countUnknown(b.hold.Term.Lease), header)
		require.Zero(t, countUnknown(other.Term.Lease), header)
	}
}

// newProviderFor returns a provider for one scope.
func newProviderFor(t *testing.T, pattern string, at *url.URL, aliases ...*url.URL) []proxy.Provider {
	routes, err := route.Compile(nil)
	require.NoError(t, err)
	only, err := scope.ParsePattern(pattern)
	require.NoError(t, err)
	return []proxy.Provider{{Name: "theirs", URL: at, Aliases: aliases, Routes: routes, Scopes: scope.Patterns{only}}}
}

func TestLeases_ABaseURLDoesNotLeadPastAProviderWithALongerPath(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, func(http.ResponseWriter, *http.Request) {})
	b := setup(t, up.addr, options{more: newProviderFor(t, "acme/environment:other", &url.URL{Scheme: "http", Host: up.addr, Path: "/theirs"})})
	resp, body := b.sendRequest("PUT", "/theirs/plan", "plan")
	b.requireRefusal(resp, body, "wrong-scope")
	up.requireNoRequest(t)

	b.addLease()
	resp, _ = b.sendRequest("PUT", "/theirs/plan", "plan")
	require.Equal(t, http.StatusOK, resp.StatusCode)
}

func TestLeases_ARequestByNameNeedsTheLeaseOfEachProviderWithItsURL(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, func(http.ResponseWriter, *http.Request) {})
	name := &url.URL{Scheme: "https", Host: "a.store.test"}
	prod := newProviderFor(t, "acme/environment:prod", nil)[0]
	twin := newProviderFor(t, "acme/environment:other", &url.URL{Scheme: "http", Host: up.addr}, name)
	b := setup(t, up.addr, options{aliases: []*url.URL{name}, more: twin, scopes: prod.Scopes})
	other := b.addLease()
	other.Term.State = ownership.Lost
	b.gate.Publish(other)
	require.Equal(t, http.StatusPreconditionFailed, b.dialIntercepted().sendRequest("PUT", "a.store.test", "/plan", "").StatusCode)
	up.requireNoRequest(t)
}

func TestLeases_ASlowWriteOutlastsTheReleaseOfAFurtherOne(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	arrived, respond := make(chan struct{}), make(chan struct{})
	up := startRecorder(t, func(http.ResponseWriter, *http.Request) {
		close(arrived)
		<-respond
	})
	b := setup(t, up.addr, options{})
	other := b.addLease()
	go func() {
		defer close(respond)
		<-arrived
		other.Term.State, other.Term.Reason = ownership.Releasing, ownership.ReleasedByCaller
		b.gate.Publish(other)
		b.gate.HangUp(other.Term.Key)
		<-b.gate.Idle(other.Term.Key)
		b.gate.Cut(other.Term.Key)
	}()
	resp, _ := b.sendRequest("PUT", "/a", "plan")
	require.Equal(t, http.StatusOK, resp.StatusCode)
	open, unknown := b.journal.Counts(other.Term.Lease)
	require.Zero(t, open+unknown)
}
