package journal_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

func beginUpload(t *testing.T, j *journal.Journal, id string) {
	e := intent(id)
	e.Incomplete = true
	require.NoError(t, j.Begin(t.Context(), e))
}

func requireState(t *testing.T, j *journal.Journal, id string, want effect.State) {
	t.Helper()
	e, _ := j.Get(id)
	require.Equal(t, want, e.State, id)
}

func TestRestart_FailsOnlyAnUploadWhoseLastByteWasNotAllowed(t *testing.T) {
	t.Parallel()
	cfg, _ := still(t)
	j := open(t, cfg)
	for _, id := range []string{"01", "02", "03"} {
		beginUpload(t, j, id)
	}
	require.NoError(t, j.MarkComplete(t.Context(), "02"))
	j.Settle("03", effect.Succeeded, "", 200)
	require.NoError(t, j.MarkComplete(t.Context(), "03"))
	kill(t, j, cfg)

	again := open(t, cfg)
	requireState(t, again, "01", effect.Failed)
	requireState(t, again, "02", effect.Unknown)
	requireState(t, again, "03", effect.Succeeded)
}

func TestRestart_ReportsTheFailureOfAnUploadThatWasReportedAsOpen(t *testing.T) {
	t.Parallel()
	cfg, _ := still(t)
	j := open(t, cfg)
	beginUpload(t, j, "01")
	j.Acknowledge(j.Changes(10))
	kill(t, j, cfg)

	changes := open(t, cfg).Changes(10)
	require.Len(t, changes, 1)
	require.Equal(t, effect.Failed, changes[0].State)
}

func TestRestart_KeepsAnUploadUnknownIfTheLogIsDamaged(t *testing.T) {
	t.Parallel()
	cfg, _ := still(t)
	j := open(t, cfg)
	beginUpload(t, j, "01")
	require.NoError(t, j.Empty(t.Context()))
	require.NoError(t, j.MarkComplete(t.Context(), "01"))
	require.NoError(t, j.Begin(t.Context(), intent("02")))
	kill(t, j, cfg)
	log := readFiles(t, cfg)[".wal"]
	files{".wal": bytes.ReplaceAll(log, []byte("key-01"), []byte("key-1O"))}.write(t, cfg)

	again := open(t, cfg)
	require.Error(t, again.Damage().Cause)
	requireState(t, again, "01", effect.Unknown)
}
