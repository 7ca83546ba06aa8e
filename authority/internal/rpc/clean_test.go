package rpc_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

const pixel = "acme/device:pixel-7"

// listScopesToReset asks for scopes that wait for a reset hook of this node.
func (s *sidecar) listScopesToReset(patterns ...string) []string {
	s.t.Helper()
	got := s.roundTrip(&pb.UpFrame{Body: &pb.UpFrame_Blocked{Blocked: &pb.BlockedQuery{Cleaning: patterns}}})
	require.Nil(s.t, got.GetFault(), got.GetFault().GetMessage())
	var out []string
	for _, r := range got.GetBlocked().GetScopes() {
		out = append(out, r.GetScope())
	}
	return out
}

// reset takes a scope to clean it and says what became of that.
func (s *sidecar) reset(scope, failed string) *pb.Answer {
	s.t.Helper()
	c := acquireCommand(scope)
	c.GetAcquire().Purpose = "clean"
	a := s.command(c).GetAnswer()
	require.Equal(s.t, "acquired", a.GetCode(), a.GetDetail())
	require.Equal(s.t, "claimed", s.claim(a).GetCode())
	return s.command(&pb.Command{Action: &pb.Command_Cleaned{Cleaned: &pb.Cleaned{Release: &pb.Release{Lease: ref(a)}, Failed: failed}}}).GetAnswer()
}

// TestFC82_ADirtyDeviceIsOfferedToItsCleaners and to nobody else, and explain
// says how things stand at every moment.
func TestFC82_ADirtyDeviceIsOfferedToItsCleaners(t *testing.T) {
	t.Parallel()
	b := setup(t)
	lab, other := b.join("node-lab", "acme"), b.join("node-b", "acme")
	b.advanceClock(ttl+lockDelay, lab, other)
	explain := func() (string, string) {
		got, err := b.as("reader").ExplainScope(t.Context(), &pb.ExplainScopeRequest{Scope: pixel})
		require.NoError(t, err)
		return got.GetState(), strings.Join(got.GetAdvice(), "\n")
	}
	for _, scope := range []string{pixel, prod} { // one wants a reset, the other an operator
		a := other.hold(scope)
		other.command(&pb.Command{Action: &pb.Command_Release{Release: &pb.Release{Lease: ref(a), Why: "caller-gone", UnknownEffects: 1}}})
	}
	state, advice := explain()
	require.Equal(t, "blocked-for-reconciliation", state)
	require.Contains(t, advice, "No node that is connected to this replica has a reset hook for it")
	require.Contains(t, advice, "Ask an operator to reset it by hand")

	require.Empty(t, other.listScopesToReset("acme/device:nexus-*"))
	require.Equal(t, []string{pixel}, lab.listScopesToReset("acme/*"))
	_, advice = explain()
	require.Contains(t, advice, "the next free one runs it: node-lab.")
	require.Equal(t, "done", lab.reset(pixel, "").GetCode())
	state, _ = explain()
	require.Equal(t, "free", state)
	require.Empty(t, lab.listScopesToReset("acme/*"))

	a := other.hold(pixel)
	other.command(&pb.Command{Action: &pb.Command_Release{Release: &pb.Release{Lease: ref(a), Why: "caller-gone"}}})
	b.advanceClock(2e9, lab, other)
	require.Equal(t, []string{pixel}, (<-lab.woken).GetScopes())
	require.Equal(t, "done", lab.reset(pixel, "no answer from the bootloader").GetCode())
	state, advice = explain()
	require.Equal(t, "quarantined", state)
	require.Contains(t, advice, "the reset hook on node node-lab failed: no answer from the bootloader")
	require.Contains(t, advice, "concurrency.admin")
	require.Empty(t, lab.listScopesToReset("acme/*"), "nobody tries for ever")
}
