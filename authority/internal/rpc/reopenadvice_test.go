package rpc_test

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

func (b *bench) readAdvice(who, scope string) string {
	b.t.Helper()
	got, err := b.as(who).ExplainScope(b.t.Context(), &pb.ExplainScopeRequest{Scope: scope})
	require.NoError(b.t, err)
	return strings.Join(got.GetAdvice(), "\n")
}

// reopenAsAdvised sends the request of the command that explain advises, for a scope without effects.
func (b *bench) reopenAsAdvised(who, scope string) {
	b.t.Helper()
	advice := b.readAdvice(who, scope)
	require.NotRegexp(b.t, "concurrency (reconcile|force-release)", advice)
	found := regexp.MustCompile(`forgeyard reopen (\S+) --epoch (\d+)(?: --without \S+)? --seen TEXT`).FindStringSubmatch(advice)
	require.NotNil(b.t, found, advice)
	epoch, err := strconv.ParseUint(found[2], 10, 64)
	require.NoError(b.t, err)
	require.Equal(b.t, []string{"open"}, b.reopen(who, reopening(&pb.CheckedScope{Scope: found[1], Epoch: epoch})))
}

// requireReopenDenied checks all that tells a reader whether to reopen the scope.
func (b *bench) requireReopenDenied(who, scope string, want bool) {
	b.t.Helper()
	list, err := b.as(who).ListBlocked(b.t.Context(), &pb.ListBlockedRequest{Scope: scope})
	require.NoError(b.t, err)
	require.Equal(b.t, want, list.GetScopes()[0].GetReopenDenied(), who)
	got, err := b.as(who).GetEvidence(b.t.Context(), &pb.GetEvidenceRequest{Scope: scope})
	require.NoError(b.t, err)
	require.Equal(b.t, want, got.GetEvidence().GetScope().GetReopenDenied(), who)
	require.Equal(b.t, want, !strings.Contains(b.readAdvice(who, scope), "forgeyard reopen"), who)
}

func TestExplain_AdvisesAReopenThatWorksForADevice(t *testing.T) {
	t.Parallel()
	b := setup(t)
	lab := b.join("node-lab", "acme")
	b.advanceClock(ttl+lockDelay, lab)
	leaveDirty := func() {
		held := lab.hold(pixel)
		lab.command(&pb.Command{Action: &pb.Command_Release{Release: &pb.Release{Lease: ref(held), Why: "caller-gone"}}})
	}

	leaveDirty() // no node has a hook
	b.requireReopenDenied("reader", pixel, true)
	b.requireReopenDenied("sre", pixel, false)
	b.reopenAsAdvised("sre", pixel)

	leaveDirty()
	require.Equal(t, []string{pixel}, lab.listScopesToReset("acme/*"))
	b.requireReopenDenied("reader", pixel, true)
	b.reopenAsAdvised("sre", pixel)

	leaveDirty()
	require.Equal(t, "done", lab.reset(pixel, "no power").GetCode())
	require.Contains(t, b.readAdvice("sre", pixel), pixel+" is quarantined: ")
	b.requireReopenDenied("sre", pixel, true)
	b.requireReopenDenied("admin", pixel, false)
	b.reopenAsAdvised("admin", pixel)
}
