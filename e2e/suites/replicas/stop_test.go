package replicas_test

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// beginDelayedStop sends SIGTERM, and returns when the replica has said why it runs on.
func beginDelayedStop(t *testing.T, a *cluster.Authority) {
	t.Helper()
	require.NoError(t, a.Signal(syscall.SIGTERM))
	waitUntil(t, time.Minute, "the replica delays its stop", func() bool {
		log, err := os.ReadFile(a.Log)
		require.NoError(t, err)
		return strings.Contains(string(log), "the stop waits for the database")
	})
}

func awaitCleanExit(t *testing.T, a *cluster.Authority, within time.Duration) {
	t.Helper()
	select {
	case <-a.Gone():
		require.NoError(t, a.Err(), a.Tail())
	case <-time.After(within):
		require.FailNow(t, "the replica has not stopped", a.Tail())
	}
}

func TestStop_WaitsForAFailoverSoThatNoJobIsLost(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	session := longSession() // A short one leaves a busy machine too little time to pause the command.
	session.Grace = graceSession().Grace
	job := s.startTickingJob("job", s.startSidecar("node-a", session, s.addresses()...), nil)
	copied, err := s.postgres.Snapshot(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, copied.Remove()) })

	s.postgres.Kill()
	for _, a := range s.Replicas {
		beginDelayedStop(t, a)
	}
	require.NoError(t, s.postgres.PutBack(t.Context(), copied, true)) // on a new timeline
	for _, a := range s.Replicas {
		awaitCleanExit(t, a, time.Minute)
	}
	require.NoError(t, s.Replicas[0].Restart(t.Context()))

	require.NoError(t, os.WriteFile(job.stop, nil, 0o600))
	require.Zero(t, job.awaitExitCode())
	var hasFailedOver, hasLostData bool
	s.query(`SELECT timeline::int > 1, cut_at > 'epoch' FROM authority`, &hasFailedOver, &hasLostData)
	require.True(t, hasFailedOver)
	require.False(t, hasLostData)
}

func TestStop_EndsAtASecondSignal(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.postgres.Kill()
	beginDelayedStop(t, s.Replicas[0])
	require.NoError(t, s.Replicas[0].Signal(syscall.SIGINT))
	awaitCleanExit(t, s.Replicas[0], 25*time.Second) // it would wait for 50 s otherwise
}
