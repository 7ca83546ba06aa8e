package uplink_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/ability"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/tunnel/tunneltest"
	"github.com/forgeyard/concurrency/shared/wire"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink"
	"github.com/forgeyard/concurrency/sidecar/node"
)

func TestDo_SendsIgnorableOptionsOnlyToAnAuthorityThatAcceptsThem(t *testing.T) {
	t.Parallel()
	on, err := scope.Parse(target)
	require.NoError(t, err)
	ignorable := lease.RequestOptions{Unknown: "c03e01"} // field 1000
	for _, tc := range []struct {
		abilities []string
		want      lease.RequestOptions
	}{
		{ability.List(), ignorable},
		{nil, lease.RequestOptions{}},
	} {
		pki := tunneltest.NewPKI(t)
		r := serveReplica(t, pki)
		f := runNew(t, pki, newRegistrar(), uplink.New, func(c *uplink.Config) { c.Addresses = []string{r.addr} })
		s := r.register(t, "s1", tc.abilities...)
		f.connected(s)
		request := &node.AcquireCommand{Asks: []node.LeaseAsk{{Ask: node.Ask{Scope: on}, Lease: "lease-1"}}}
		request.Options = ignorable
		done := call(func() (lease.Answer, error) {
			return f.Do(t.Context(), node.Command{ID: "command-1", Session: "s1", Nonce: "nonce-1", Acquire: request})
		})

		sent := s.frame()
		require.Equal(t, tc.want, wire.FromRequestOptions(sent.GetCommand().GetAcquire().GetOptions()))
		s.answer(released(sent.GetSeq()))
		require.NoError(t, receive(t, done).err)
	}
}

func TestAcceptsRecentWrites_IsFalseForAnOlderAuthority(t *testing.T) {
	t.Parallel()
	for want, abilities := range map[bool][]string{true: ability.List(), false: {string(ability.Grace)}} {
		pki := tunneltest.NewPKI(t)
		r := serveReplica(t, pki)
		f := runNew(t, pki, newRegistrar(), uplink.New, func(c *uplink.Config) { c.Addresses = []string{r.addr} })
		f.connected(r.register(t, "s1", abilities...))
		require.Equal(t, want, f.AcceptsRecentWrites())
	}
}
