package journal_test

import (
	"encoding/binary"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

// openWatching opens a journal as a sidecar does that finds the cover of lease L.
func openWatching(t *testing.T, cfg journal.Config) *journal.Journal {
	j := open(t, cfg)
	j.WatchOnly([]string{"L"})
	return j
}

func beginReadingStream(t *testing.T, j *journal.Journal) {
	e := intent("01")
	e.Stream = true
	require.NoError(t, j.Begin(t.Context(), e))
	j.MarkOnlyReads("01")
	j.MarkSentNoWrite("01")
}

func TestMayHaveWritten_OutlastsAKillAndAStop(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name string
		act  func(*testing.T, *journal.Journal)
		want bool
	}{
		{"nothing", func(*testing.T, *journal.Journal) {}, false},
		{"a refusal", func(_ *testing.T, j *journal.Journal) { j.Refuse(intent("01"), "lost") }, false},
		{"a write", func(t *testing.T, j *journal.Journal) { do(t, j, intent("01")) }, true},
		{"an intent", func(t *testing.T, j *journal.Journal) { require.NoError(t, j.Begin(t.Context(), intent("01"))) }, true},
		{"a write that was not sent", func(t *testing.T, j *journal.Journal) {
			require.NoError(t, j.Begin(t.Context(), intent("01")))
			j.MarkSentNoWrite("01")
			j.Settle("01", effect.Failed, "not-sent: refused", 0)
		}, false},
		{"a connection with reads", func(t *testing.T, j *journal.Journal) {
			beginReadingStream(t, j)
			j.Settle("01", effect.Succeeded, "", 0)
		}, false},
		{"a write after reads", func(t *testing.T, j *journal.Journal) {
			beginReadingStream(t, j)
			require.NoError(t, j.MarkComplete(t.Context(), "01"))
			j.MarkOnlyReads("01")
			j.Settle("01", effect.Succeeded, "", 0)
		}, true},
		{"a killed command", func(_ *testing.T, j *journal.Journal) {
			j.Leave(effect.Effect{ID: "L", Lease: "L", Scope: intent("").Scope, Provider: effect.CommandProvider, Declared: true}, "killed")
		}, false},
		{"a write to a provider with the name command", func(t *testing.T, j *journal.Journal) {
			do(t, j, effect.Effect{ID: "01", Lease: "L", Scope: intent("").Scope, Provider: effect.CommandProvider})
		}, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			cfg, _ := still(t)
			j := openWatching(t, cfg)
			tt.act(t, j)
			require.Equal(t, tt.want, j.MayHaveWritten("L"))

			require.NoError(t, j.Flush(t.Context()))
			kill(t, j, cfg)
			j = openWatching(t, cfg)
			require.Equal(t, tt.want, j.MayHaveWritten("L"), "after a kill")

			require.NoError(t, j.Close())
			require.Equal(t, tt.want, openWatching(t, cfg).MayHaveWritten("L"), "after a stop")
		})
	}
}

func TestMayHaveWritten_IsDurableWithTheOnlyCommitOfAnIntent(t *testing.T) {
	t.Parallel()
	cfg, _ := still(t)
	var commits atomic.Int64
	cfg.Commit = func(commit func() error) error {
		commits.Add(1)
		return commit()
	}
	j := openWatching(t, cfg)
	require.NoError(t, j.Begin(t.Context(), intent("01")))
	require.EqualValues(t, 1, commits.Load())
	kill(t, j, cfg)
	require.True(t, openWatching(t, cfg).MayHaveWritten("L"))
}

func TestMayHaveWritten_OutlastsTheEffect(t *testing.T) {
	t.Parallel()
	cfg, clock := still(t)
	j := openWatching(t, cfg)
	do(t, j, intent("01"))
	require.NoError(t, j.Empty(t.Context()))
	clock.Advance(25 * time.Hour)
	require.NoError(t, j.Empty(t.Context()))
	require.NoError(t, j.Close())

	j = openWatching(t, cfg)
	require.Empty(t, j.List(journal.Filter{}))
	require.True(t, j.MayHaveWritten("L"))
}

func TestMayHaveWritten_IsTrueForALeaseThatIsNotWatched(t *testing.T) {
	t.Parallel()
	j := openWatching(t, config(t))
	require.True(t, j.MayHaveWritten("other"))
	j.Watch("other")
	require.False(t, j.MayHaveWritten("other"))
	j.Unwatch("other")
	require.True(t, j.MayHaveWritten("other"))
}

func TestUnwatch_LeavesNothingInTheStore(t *testing.T) {
	t.Parallel()
	cfg, _ := still(t)
	j := openWatching(t, cfg)
	do(t, j, intent("01"))
	require.NoError(t, j.Empty(t.Context()))
	j.Unwatch("L")
	require.NoError(t, j.Empty(t.Context()))
	require.NoError(t, j.Close())
	changeStore(t, cfg, func(tx *bbolt.Tx) error {
		require.Zero(t, tx.Bucket([]byte("written")).Stats().KeyN)
		return nil
	})
}

func changeStore(t *testing.T, cfg journal.Config, change func(*bbolt.Tx) error) {
	db, err := bbolt.Open(cfg.Path, 0o600, nil)
	require.NoError(t, err)
	require.NoError(t, db.Update(change))
	require.NoError(t, db.Close())
}

// A sidecar of 0.9 moves the log to the store when it opens the journal, also if it then fails to start.
func TestMayHaveWritten_IsTrueAfterACommitOfAnOlderSidecar(t *testing.T) {
	t.Parallel()
	cfg, _ := still(t)
	require.NoError(t, openWatching(t, cfg).Close())
	changeStore(t, cfg, func(tx *bbolt.Tx) error { // it keeps the tally current, and nothing else
		meta := tx.Bucket([]byte("meta"))
		commit := binary.BigEndian.AppendUint64(nil, uint64(tx.ID()))
		return meta.Put([]byte("tally"), append(commit, meta.Get([]byte("tally"))[8:]...))
	})
	j := open(t, cfg)
	require.NoError(t, j.Empty(t.Context()), "a commit before the leases are known must not hide that")
	require.NoError(t, j.Close())

	j = openWatching(t, cfg)
	require.True(t, j.MayHaveWritten("L"))
	j.Watch("later")
	require.NoError(t, j.Close())

	j = open(t, cfg)
	j.WatchOnly([]string{"L", "later"})
	require.True(t, j.MayHaveWritten("L"))
	require.False(t, j.MayHaveWritten("later"))
}
