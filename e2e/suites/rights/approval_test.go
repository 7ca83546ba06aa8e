package rights_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

func TestASecondPersonCompletesAForceReleaseOnAnotherReplicaOrAfterARestart(t *testing.T) {
	t.Parallel()
	const prod = "acme/environment:prod"
	for _, store := range []string{"sqlite", "postgres"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			serving := cluster.Serving{Policy: map[string]any{"rules": []any{map[string]any{"match": prod, "force_release_people": 2}}}}
			if store == "postgres" {
				serving.PostgresURL = pgtest.Database(t)
			}
			first := startStack(t, serving)
			decides := grant{force, acme}.config()
			tokens := []any{first.tokenEntry("oncall-1", decides), first.tokenEntry("oncall-2", decides), first.tokenEntry("reader", grant{read, acme}.config())}
			first.installTokens(tokens...)
			command := fmt.Sprintf("force-release %s --epoch %d", prod, first.startNode("node-a").acquireScope(prod).GetEpoch())
			for range 2 {
				code, out := first.runAs("oncall-1", command+" --reason hangs")
				require.Equal(t, 119, code, out)
				require.Contains(t, out, "second-person-needed: nothing was released")
			}

			second := first
			if store == "postgres" {
				second = first.startReplica(serving)
				second.installTokens(tokens...)
			} else {
				require.NoError(t, first.Kill())
				require.NoError(t, first.Restart(t.Context()))
			}
			explained := second.mustRun("concurrency explain " + prod)
			require.Contains(t, explained, "person:oncall-1 has requested a force release")
			require.Contains(t, explained, command)
			require.Regexp(t, `(?s)"pending_force_releases".*"reason": +"hangs"`, second.mustRun("concurrency explain -o json "+prod))
			code, out := second.runAs("reader", command+" --reason agreed")
			require.Equal(t, 117, code, out)
			code, out = second.runAs("oncall-2", command+" --reason agreed")
			require.Zero(t, code, out)
			require.Contains(t, out, "draining")
			require.Regexp(t, `person:oncall-2 +force-released .*agreed \(requested by person:oncall-1: hangs\)`, first.mustRun("concurrency audit "+prod))
			require.NotContains(t, first.mustRun("concurrency explain "+prod), "has requested")
		})
	}
}

func TestARevocationNamesTheScopesThatNeedTwoPeople(t *testing.T) {
	t.Parallel()
	const prod, staging = "acme/environment:prod", "acme/environment:staging"
	s := startStack(t, cluster.Serving{Policy: map[string]any{"rules": []any{map[string]any{"match": prod, "force_release_people": 2}}}})
	s.installTokens(s.tokenEntry("root", grant{admin, acme}.config()))
	node := s.startNode("node-a")
	node.acquireScope(prod)
	node.acquireScope(staging)
	code, out := s.runAs("root", "concurrency nodes revoke node-a --in-advance --reason stolen")
	require.Zero(t, code, out)
	require.Contains(t, out, "force release requires two operators: "+prod+". ")
	require.Contains(t, out, "leases that end: 2")
}
