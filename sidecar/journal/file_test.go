package journal_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

// do begins and settles one effect.
func do(t *testing.T, j *journal.Journal, e effect.Effect) {
	t.Helper()
	require.NoError(t, j.Begin(t.Context(), e))
	j.Settle(e.ID, effect.Succeeded, "", 201)
}

func size(t *testing.T, cfg journal.Config) int64 {
	t.Helper()
	info, err := os.Stat(cfg.Path)
	require.NoError(t, err)
	return info.Size()
}

// TestTheFileGrowsWithWhatIsKeptOnly, however many effects there were.
func TestTheFileGrowsWithWhatIsKeptOnly(t *testing.T) {
	t.Parallel()
	cfg, _ := still(t)
	cfg.MaxOutcomes = 200
	j := open(t, cfg)
	for i := range 4000 {
		do(t, j, intent(fmt.Sprintf("%06d", i)))
		if i%50 == 0 {
			require.NoError(t, j.Empty(t.Context()))
		}
		if i == 999 {
			cfg.MaxOutcomes = int(size(t, cfg)) // of the file, from here on
		}
	}
	require.LessOrEqual(t, size(t, cfg), int64(cfg.MaxOutcomes)*3/2)
	require.NoError(t, j.Empty(t.Context()))
	require.Len(t, j.List(journal.Filter{}), 200)
	_, ok := j.Find("acme/environment:prod", "git", "key-000000")
	require.False(t, ok, "its time is over")
	e, ok := j.Find("acme/environment:prod", "git", "key-003999")
	require.True(t, ok)
	require.Equal(t, 201, e.Status)
}

// TestI7_TheLatestOutcomeAnswersForAKey, also when the wall clock was set back and
// ids went back with it.
func TestI7_TheLatestOutcomeAnswersForAKey(t *testing.T) {
	t.Parallel()
	cfg := config(t)
	j := open(t, cfg)
	first, second := intent("05"), intent("03")
	second.Key = first.Key
	require.NoError(t, j.Begin(t.Context(), first))
	j.Settle(first.ID, effect.Failed, "not-sent: lost", 0)
	require.NoError(t, j.Empty(t.Context()))
	do(t, j, second)
	for range 2 { // from memory or the file, then after a restart
		e, ok := j.Find("acme/environment:prod", "git", first.Key)
		require.True(t, ok)
		require.Equal(t, effect.Succeeded, e.State)
		require.NoError(t, j.Close())
		j = open(t, cfg)
	}
}

// TestAFileThatIsMostlyFreeIsCompacted at the next start, and is the same journal:
// leases that it accounts for began before.
func TestAFileThatIsMostlyFreeIsCompacted(t *testing.T) {
	t.Parallel()
	cfg := config(t)
	m := clocktest.New(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC))
	cfg.Clock = m
	j := open(t, cfg)
	id := j.ID()
	require.NoError(t, j.Begin(t.Context(), intent("0000")))
	for i := range 800 {
		e := intent(fmt.Sprintf("%04d", i+1))
		e.Operation = strings.Repeat("x", 32<<10)
		do(t, j, e)
	}
	require.NoError(t, j.Empty(t.Context()))
	m.Advance(25 * time.Hour)
	for i := range 10 {
		do(t, j, intent(fmt.Sprintf("1%03d", i)))
		require.NoError(t, j.Empty(t.Context()))
	}
	require.NoError(t, j.Close())
	before := size(t, cfg)
	for range 2 { // its name outlives further starts
		j = open(t, cfg)
		require.Less(t, size(t, cfg), before/20)
		require.Equal(t, id, j.ID())
		require.False(t, j.Before())
		e, _ := j.Get("0000")
		require.Equal(t, effect.Unknown, e.State)
		_, ok := j.Find("acme/environment:prod", "git", "key-1009")
		require.True(t, ok)
		require.Len(t, j.List(journal.Filter{}), 11)
		require.NoError(t, j.Close())
	}
	require.NoFileExists(t, cfg.Path+".compact")
}

// TestAVersionWithoutIndexesMayHaveWritten, also between two with them: what it
// began is unknown, what it settled is found and told again.
func TestAVersionWithoutIndexesMayHaveWritten(t *testing.T) {
	t.Parallel()
	cfg := config(t)
	j := open(t, cfg)
	do(t, j, intent("01"))
	require.NoError(t, j.Close())

	db, err := bbolt.Open(cfg.Path, 0o600, nil)
	require.NoError(t, err)
	require.NoError(t, db.Update(func(tx *bbolt.Tx) error {
		for id, state := range map[string]effect.State{"02": effect.Started, "03": effect.Succeeded} {
			e := intent(id)
			e.State, e.SettledAt = state, time.Now()
			text, err := json.Marshal(e)
			require.NoError(t, err)
			require.NoError(t, tx.Bucket([]byte("effects")).Put([]byte(id), text))
		}
		return nil
	}))
	require.NoError(t, db.Close())

	j = open(t, cfg)
	e, _ := j.Get("02")
	require.Equal(t, effect.Unknown, e.State)
	_, ok := j.Find("acme/environment:prod", "git", "key-03")
	require.True(t, ok)
	j.Retell([]string{"L"})
	require.Equal(t, map[string]effect.State{"01": effect.Succeeded, "02": effect.Unknown, "03": effect.Succeeded}, states(j.Changes(10)))
	j.Acknowledge(j.Changes(10))
	require.NoError(t, j.Close())

	j = open(t, cfg)
	j.Retell([]string{"L"})
	require.Equal(t, map[string]effect.State{"02": effect.Unknown}, states(j.Changes(10)), "the rest was acknowledged")
}

// TestFC56_DamageThatIsMetLaterEndsAdmission, and not the process: nothing is begun
// for a key whose outcome may be on the damaged page.
func TestFC56_DamageThatIsMetLaterEndsAdmission(t *testing.T) {
	t.Parallel()
	cfg := config(t)
	j := open(t, cfg)
	for i := range 200 {
		do(t, j, intent(fmt.Sprintf("%04d", i)))
	}
	require.NoError(t, j.Empty(t.Context()))
	f, err := os.OpenFile(cfg.Path, os.O_WRONLY, 0)
	require.NoError(t, err)
	heads := 2 * int64(os.Getpagesize()) // which bbolt has read
	_, err = f.WriteAt([]byte(strings.Repeat("Z", int(size(t, cfg)-heads))), heads)
	require.NoError(t, err)
	require.NoError(t, f.Close())
	_, ok := j.Find("acme/environment:prod", "git", "key-0007")
	require.False(t, ok)
	<-j.Failed()
	require.ErrorIs(t, j.Begin(t.Context(), intent("new")), journal.ErrFailed)
	require.NoError(t, j.Close())

	require.NoError(t, open(t, cfg).Begin(t.Context(), intent("new")))
	aside, err := filepath.Glob(cfg.Path + ".damaged-*")
	require.NoError(t, err)
	require.Len(t, aside, 1)
}
