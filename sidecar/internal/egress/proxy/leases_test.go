package proxy_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/journal"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// addLease gives the job of b a second hold.
func (b *bench) addLease() node.Entry {
	other := b.hold
	sc, err := scope.Parse("acme/environment:other")
	require.NoError(b.t, err)
	other.Term.Key, other.Term.Scope, other.Term.Lease = ownership.NewKey(), sc, "L2"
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
