package versions_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The new sidecar is killed with a request in its log. That of the first release cannot read that log,
// and would send the request again. It starts after the new one has stopped in order, and knows the key.
func TestTheOldSidecarRefusesAJournalThatWasLeftWithALog(t *testing.T) {
	t.Parallel()
	const script = `curl -sS -o /dev/null -w 'status %{http_code} replayed:%header{idempotent-replayed}\n' \
		-X PUT -H "Idempotency-Key: $KEY" -d plan "$FORGEYARD_URL_PLANS/plans/$KEY"`
	m := installRelease(t, firstRelease(t), "")
	m.upgradeAllReplicas()
	node := m.nodes[0]
	put := func(key string) string {
		j := m.userWith(m.old).startJob(node, prod, "KEY="+key+"; "+script, "--wait", "5m")
		defer j.requireExit(0)
		return j.waitForLine("status ")
	}
	start := func(v version) error {
		m.installProgram("forgeyard-sidecar", v)
		return node.Restart(t.Context())
	}
	require.NoError(t, stopWhole(node))
	require.NoError(t, start(m.new))
	require.Equal(t, "204 replayed:", put("first"))
	require.Equal(t, "204 replayed:", put("second"), "its intent takes the first outcome to the disk")
	require.NoError(t, node.Kill())

	require.ErrorContains(t, start(m.old), "open journal: key too large")
	require.NoError(t, start(m.new))
	require.NoError(t, stopWhole(node))
	require.NoError(t, start(m.old))
	require.Equal(t, "204 replayed:true", put("first"))
}
