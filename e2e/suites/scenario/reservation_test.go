package scenario_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// A hard reservation is kept: whoever took the scope before is told when he has
// to end, is stopped in time, and the owner finds it free. A freeze keeps the
// next one out, unless he says why it must not.
//
// Promise: A freeze or a drain prevents new leases, and ends no current lease. Waiting requests are served when it
// ends.
// Limit: A job can override a freeze, not a drain. Its reason goes to the audit log.
func TestAHardReservationIsKeptAndAFreezeKeepsOthersOut(t *testing.T) {
	t.Parallel()
	const account = "acme/test-account:qa"
	b := startBenchWith(t, cluster.Serving{Policy: map[string]any{"version": 1, "rules": []any{
		map[string]any{"match": "acme/*", "on_unclean_end": "free", "reservations": "hard"},
	}}})
	s := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession()})
	run := func(args ...string) (int, string) {
		return fixture.Run(b.Command(append([]string{"run", "--socket", s.Socket, "--scope", account}, args...)...))
	}
	made := &pb.CreateReservationResponse{}
	require.NoError(t, protojson.Unmarshal([]byte(b.MustRun("concurrency", "reserve", account, "--from", "10s", "--for", "1h", "--owner", "nightly run", "-o", "json")), made))
	require.True(t, made.GetReservation().GetHard())

	code, out := run("--", "sleep", "600")
	require.Equal(t, 115, code, out)
	require.Contains(t, out, "the lease ends no later than")
	require.Regexp(t, `(came to its end \(|was lost: expired \(it has reached its end time: )the lease ends no later than`, out, "and why it was stopped, whoever noticed it first")
	require.Eventually(t, func() bool { // what is left of the time before is still for whoever asks
		code, out = run("--", "true")
		return code == 117
	}, waitTimeout, time.Millisecond)
	require.Contains(t, out, "was not granted: reserved for nightly run")
	code, out = run("--reservation", made.GetReservation().GetId(), "--wait", "30s", "--", "true")
	require.Zero(t, code, out)

	b.MustRun("concurrency", "freeze", "acme/*", "--until", "1h", "--reason", "release week")
	code, out = run("--", "true")
	require.Equal(t, 117, code, out)
	require.Contains(t, out, "release week")
	code, out = run("--override-freeze", "the login is broken", "--", "true")
	require.Zero(t, code, out)
	require.Contains(t, b.MustRun("concurrency", "audit", account), "the login is broken; frozen by person:")
}
