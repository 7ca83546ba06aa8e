package scenario_test

import (
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
)

const orders = "acme/migration:orders"

// waitForEvidence waits until the authority has what want describes of that scope.
func (w *holderAndWaiter) waitForEvidence(problem string, want func(client.Evidence) bool) {
	w.t.Helper()
	s, err := scope.Parse(orders)
	require.NoError(w.t, err)
	w.waitUntil(problem, func() bool {
		e, err := w.client.Evidence(w.t.Context(), s)
		require.NoError(w.t, err)
		return want(e)
	})
}

func hasOneUnknownEffect(e client.Evidence) bool {
	return isBlocked(e) && len(e.Unsettled) == 1 && e.Unsettled[0].Accounted && e.Unsettled[0].Unknown == 1
}

func isOnlyInterrupted(e client.Evidence) bool {
	return isBlocked(e) && len(e.Unsettled) == 1 && e.Unsettled[0].Accounted && e.Unsettled[0].Unknown == 0
}

// TestFC12_AMigrationThatAForcedReleaseKillsKeepsTheScopeClosed: the database may go on with it.
func TestFC12_AMigrationThatAForcedReleaseKillsKeepsTheScopeClosed(t *testing.T) {
	t.Parallel()
	w := newTenure(t)
	j := w.startFreezableRun(w.other, orders, "trap '' TERM; sleep 1000")
	status, err := w.other.Local().Status(t.Context())
	require.NoError(t, err)
	w.MustRun("concurrency", "force-release", orders, "--epoch", strconv.FormatUint(status.GetHolds()[0].GetEpoch(), 10), "--reason", "it hangs")
	code, said := j.waitForExit()
	require.Equal(t, 115, code, said)
	w.waitForEvidence("its outcome is not unknown", hasOneUnknownEffect)
}

// TestFC12_ACommandThatEndedBesideAFrozenSidecarHasAnOutcome: the sidecar finds the release when
// it goes on. After a command that had to be killed it finds none.
func TestFC12_ACommandThatEndedBesideAFrozenSidecarHasAnOutcome(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		script string
		left   func(client.Evidence) bool
	}{
		"ended":  {"sleep 1000", isOnlyInterrupted},
		"killed": {"trap '' TERM; while :; do sleep 1000; done", hasOneUnknownEffect},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newTenure(t)
			session := shortSession()
			session.TTL, session.KillGrace = 12*time.Second, 7*time.Second // TERM is obeyed in time, also on a busy machine
			node := w.StartSidecar(cluster.SidecarConfig{Node: "node-c", Session: session})
			j := w.startFreezableRun(node, orders, c.script)
			require.NoError(t, node.Pause())
			code, said := j.waitForExit()
			require.Equal(t, 115, code, said)
			w.waitForEvidence("it was not blocked", isBlocked)
			require.NoError(t, node.Wake(t.Context()))
			w.waitForEvidence("its node did not say what it leaves", c.left)
		})
	}
}

// TestFC12_AMigrationThatIsKilledFromOutsideKeepsTheScopeClosed: the kernel does this when memory is
// short.
func TestFC12_AMigrationThatIsKilledFromOutsideKeepsTheScopeClosed(t *testing.T) {
	t.Parallel()
	w := newTenure(t)
	j := w.startFreezableRun(w.other, orders, "sleep 1000; true")
	require.NoError(t, syscall.Kill(j.command, syscall.SIGKILL))
	code, said := j.waitForExit()
	require.Equal(t, 137, code, said)
	w.waitForEvidence("its outcome is not unknown", hasOneUnknownEffect)
}
