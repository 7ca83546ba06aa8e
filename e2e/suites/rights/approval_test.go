package rights_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/pgtest"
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
			first := serve(t, serving)
			decides := grant{force, acme}.config()
			tokens := []any{first.token("oncall-1", decides), first.token("oncall-2", decides), first.token("reader", grant{read, acme}.config())}
			first.admit(tokens...)
			command := fmt.Sprintf("concurrency force-release %s --epoch %d", prod, first.node("node-a").holds(prod).GetEpoch())
			for range 2 {
				code, out := first.as("oncall-1", command+" --reason hangs")
				require.Equal(t, 119, code, out)
				require.Contains(t, out, "second-person-needed: nothing was released")
			}

			second := first
			if store == "postgres" {
				second = first.replica(serving)
				second.admit(tokens...)
			} else {
				require.NoError(t, first.Kill())
				require.NoError(t, first.Restart(t.Context()))
			}
			explained := second.must("concurrency explain " + prod)
			require.Contains(t, explained, "person:oncall-1 has requested a force release")
			require.Contains(t, explained, command)
			require.Regexp(t, `(?s)"pending_force_releases".*"reason": +"hangs"`, second.must("concurrency explain -o json "+prod))
			code, out := second.as("reader", command+" --reason agreed")
			require.Equal(t, 117, code, out)
			code, out = second.as("oncall-2", command+" --reason agreed")
			require.Zero(t, code, out)
			require.Contains(t, out, "draining")
			require.Regexp(t, `person:oncall-2 +force-released .*agreed \(requested by person:oncall-1: hangs\)`, first.must("concurrency audit "+prod))
			require.NotContains(t, first.must("concurrency explain "+prod), "has requested")
		})
	}
}

func TestARevocationNamesTheScopesThatNeedTwoPeople(t *testing.T) {
	t.Parallel()
	const prod, staging = "acme/environment:prod", "acme/environment:staging"
	s := serve(t, cluster.Serving{Policy: map[string]any{"rules": []any{map[string]any{"match": prod, "force_release_people": 2}}}})
	s.admit(s.token("root", grant{admin, acme}.config()))
	node := s.node("node-a")
	node.holds(prod)
	node.holds(staging)
	code, out := s.as("root", "concurrency nodes revoke node-a --in-advance --reason stolen")
	require.Zero(t, code, out)
	require.Contains(t, out, "force release requires two operators: "+prod+". ")
	require.Contains(t, out, "leases that end: 2")
}
