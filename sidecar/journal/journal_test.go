package journal_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

func config(t testing.TB) journal.Config {
	t.Helper()
	return journal.Config{Path: filepath.Join(t.TempDir(), "journal.db"), Clock: clock.System(), Log: zap.NewNop()}
}

func open(t testing.TB, cfg journal.Config) *journal.Journal {
	t.Helper()
	j, err := journal.Open(cfg)
	require.NoError(t, err)
	t.Cleanup(func() { j.Close() })
	return j
}

func intent(id string) effect.Effect {
	sc, _ := scope.Parse("acme/environment:prod")
	return effect.Effect{ID: id, Lease: "L", Scope: sc, Epoch: 7, Provider: "git", Operation: "push", Key: "key-" + id, StartedAt: time.Unix(1, 0)}
}

// TestAFullDiskIsWaitedFor: nothing begins meanwhile, and no outcome is lost.
func TestAFullDiskIsWaitedFor(t *testing.T) {
	t.Parallel()
	cfg := config(t)
	var full atomic.Bool
	cfg.Commit = func(commit func() error) error {
		if full.Load() {
			return &os.PathError{Op: "write", Path: cfg.Path, Err: syscall.ENOSPC}
		}
		return commit()
	}
	j := open(t, cfg)
	require.NoError(t, j.Begin(t.Context(), intent("01")))
	full.Store(true)
	for _, id := range []string{"02", "03"} {
		require.ErrorIs(t, j.Begin(t.Context(), intent(id)), journal.ErrFull)
		j.Settle(id, effect.Failed, "not-sent: journal", 0)
	}
	require.ErrorIs(t, j.Err(), syscall.ENOSPC)
	j.Settle("01", effect.Succeeded, "", 200)
	require.ErrorIs(t, j.Flush(t.Context()), journal.ErrFull)
	full.Store(false)
	require.NoError(t, j.Flush(t.Context()), "this is a try of its own")
	require.NoError(t, j.Err())
	require.NoError(t, j.Begin(t.Context(), intent("04")))
	require.NoError(t, j.Close())
	after := open(t, cfg)
	for id, want := range map[string]effect.State{"01": effect.Succeeded, "02": effect.Failed, "04": effect.Unknown} {
		e, ok := after.Get(id)
		require.True(t, ok)
		require.Equal(t, want, e.State, id)
	}
}

// Promise: The sidecar sends a write only after recording it on disk, and only before the deadline of the lease.
// Limit: Without --confine, the sidecar does not see traffic that bypasses it. Declare such work with forgeyard effect.
func TestI4_AnIntentIsOnDiskWhenBeginReturns(t *testing.T) {
	t.Parallel()
	cfg, _ := still(t)
	j := open(t, cfg)
	require.NoError(t, j.Begin(t.Context(), intent("01")))
	kill(t, j, cfg)
	after := open(t, cfg)
	e, ok := after.Get("01")
	require.True(t, ok)
	require.Equal(t, effect.Unknown, e.State)
	require.Equal(t, "restarted", e.Reason)
	_, unknown := after.Counts("L")
	require.Equal(t, 1, unknown)
}

func TestOutcomesRideAlongAndSurvive(t *testing.T) {
	t.Parallel()
	cfg := config(t)
	j := open(t, cfg)
	require.NoError(t, j.Begin(t.Context(), intent("01")))
	open1, _ := j.Counts("L")
	require.Equal(t, 1, open1)
	j.Settle("01", effect.Succeeded, "", 201)
	require.NoError(t, j.WaitSettled(t.Context(), "L"))
	j.Refuse(intent("02"), "uncertain")
	require.NoError(t, j.Close())
	again := open(t, cfg)
	e, ok := again.Find("acme/environment:prod", "git", "key-01")
	require.True(t, ok)
	require.Equal(t, effect.Succeeded, e.State)
	require.Equal(t, 201, e.Status)
	_, ok = again.Find("acme/environment:prod", "git", "key-02")
	require.False(t, ok, "a refused attempt is no execution")
	list := again.List(journal.Filter{State: effect.Failed})
	require.Len(t, list, 1)
	require.Equal(t, "uncertain", list[0].Reason)
}

func TestACommitErrorEndsAdmission(t *testing.T) {
	t.Parallel()
	cfg := config(t)
	full := errors.New("no space left on device")
	cfg.Commit = func(commit func() error) error { return full }
	j := open(t, cfg)
	err := j.Begin(t.Context(), intent("01"))
	require.ErrorIs(t, err, journal.ErrFailed)
	require.ErrorIs(t, err, full)
	<-j.Failed()
	require.ErrorIs(t, j.Begin(t.Context(), intent("02")), journal.ErrFailed)
	require.ErrorIs(t, j.Err(), full)
}

func TestOneCommitForEverythingThatWaits(t *testing.T) {
	t.Parallel()
	cfg := config(t)
	running, gate := make(chan struct{}), make(chan struct{})
	var once sync.Once
	commits := 0
	cfg.Commit = func(commit func() error) error {
		commits++
		once.Do(func() { close(running); <-gate })
		return commit()
	}
	j := open(t, cfg)
	var wg sync.WaitGroup
	wg.Go(func() { require.NoError(t, j.Begin(t.Context(), intent("first"))) })
	<-running
	for i := range 50 {
		wg.Go(func() { require.NoError(t, j.Begin(context.Background(), intent(fmt.Sprint(i)))) })
	}
	for len(j.List(journal.Filter{})) < 51 { // every intent is queued, none but the first is being written
		runtime.Gosched()
	}
	close(gate)
	wg.Wait()
	require.Equal(t, 2, commits)
}

func TestFC56_DamagedJournalIsSetAside(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func([]byte) []byte{
		"truncated": func(b []byte) []byte { return b[:len(b)/3] },
		"garbage":   func([]byte) []byte { return []byte("no journal") },
		"zeroed":    func(b []byte) []byte { return make([]byte, len(b)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := config(t)
			j := open(t, cfg)
			require.NoError(t, j.Begin(t.Context(), intent("01")))
			require.NoError(t, j.Close())
			raw, err := os.ReadFile(cfg.Path)
			require.NoError(t, err)
			require.NoError(t, os.WriteFile(cfg.Path, damage(raw), 0o600))
			again := open(t, cfg)
			require.FileExists(t, again.Damage().SetAside)
			require.NoError(t, again.Begin(t.Context(), intent("02")))
		})
	}
}

// TestFC56_AnyPageMayBeDamaged overwrites each page of a journal in turn: it is
// set aside, or still good; the process lives in any case.
func TestFC56_AnyPageMayBeDamaged(t *testing.T) {
	t.Parallel()
	cfg := config(t)
	j := open(t, cfg)
	for i := range 120 {
		require.NoError(t, j.Begin(t.Context(), intent(fmt.Sprintf("%03d", i))))
		j.Settle(fmt.Sprintf("%03d", i), effect.Succeeded, "", 200)
	}
	require.NoError(t, j.Close())
	good, err := os.ReadFile(cfg.Path)
	require.NoError(t, err)
	page := os.Getpagesize()
	require.Greater(t, len(good), 8*page)
	for at := 0; at < len(good); at += page {
		for _, fill := range []byte{0, 0x5a, 0xff} {
			bad := bytes.Clone(good)
			for i := at; i < at+page; i++ {
				bad[i] = fill + byte(i%7)
			}
			damaged := config(t)
			require.NoError(t, os.WriteFile(damaged.Path, bad, 0o600))
			again, err := journal.Open(damaged)
			require.NoError(t, err, "page %d", at/page)
			require.NoError(t, again.Begin(t.Context(), intent("new")), "page %d", at/page)
			require.NoError(t, again.Close())
		}
	}
}

// TestI6_ADamagedHeaderHidesNoIntent: under its old name, the journal would account for a lease
// without the intents of its last commit.
func TestI6_ADamagedHeaderHidesNoIntent(t *testing.T) {
	t.Parallel()
	for header := range 2 {
		cfg, _ := still(t)
		j := open(t, cfg)
		require.NoError(t, j.Begin(t.Context(), intent("sent")))
		text, err := os.ReadFile(cfg.Path)
		require.NoError(t, err)
		require.NoError(t, j.Close())
		clear(text[header*os.Getpagesize():][:os.Getpagesize()])
		require.NoError(t, os.WriteFile(cfg.Path, text, 0o600))
		require.NotEqual(t, j.ID(), open(t, cfg).ID())
	}
}

func TestSettledEffectsAreKeptUpToANumberAndAnAge(t *testing.T) {
	t.Parallel()
	cfg := config(t)
	m := clocktest.New(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC))
	cfg.Clock = m
	cfg.MaxOutcomes = 3
	cfg.Retention = time.Hour
	j := open(t, cfg)
	for i := range 6 {
		id := fmt.Sprintf("%02d", i)
		require.NoError(t, j.Begin(t.Context(), intent(id)))
		if i > 0 {
			j.Settle(id, effect.Succeeded, "", 200)
		}
	}
	require.NoError(t, j.Begin(t.Context(), intent("10")))
	require.NoError(t, j.Empty(t.Context()))
	require.Len(t, j.List(journal.Filter{State: effect.Succeeded}), 3)
	m.Advance(2 * time.Hour)
	require.NoError(t, j.Begin(t.Context(), intent("11")))
	require.NoError(t, j.Empty(t.Context()))
	require.Empty(t, j.List(journal.Filter{State: effect.Succeeded}))
	_, ok := j.Get("00")
	require.True(t, ok, "an effect that is not settled is always kept")
}

// The machine's clock is more than a day ahead for a moment. A key whose outcome is forgotten
// then would execute twice.
func TestI7_AClockThatIsADayAheadDropsNoOutcome(t *testing.T) {
	t.Parallel()
	cfg := config(t)
	m := clocktest.New(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC))
	cfg.Clock = m
	j := open(t, cfg)
	require.NoError(t, j.Begin(t.Context(), intent("00")))
	j.Settle("00", effect.Succeeded, "", 200)
	m.StepWall(48 * time.Hour)
	require.NoError(t, j.Begin(t.Context(), intent("01")))
	require.NoError(t, j.Empty(t.Context()))
	m.StepWall(-48 * time.Hour)
	require.NoError(t, j.Begin(t.Context(), intent("02")))
	require.Len(t, j.List(journal.Filter{State: effect.Succeeded}), 1)
}

// TestI7_ARepeatLeavesTheEffectUnknownUnlessItSucceeds, whatever ends it: also
// what is refused behind the fsync, and a restart.
func TestI7_ARepeatLeavesTheEffectUnknownUnlessItSucceeds(t *testing.T) {
	t.Parallel()
	cfg := config(t)
	j := open(t, cfg)
	e := effect.Effect{ID: "01J", Lease: "L1", Key: "k", StartedAt: time.Now()}
	require.NoError(t, j.Begin(t.Context(), e))
	require.ErrorIs(t, j.Begin(t.Context(), e), journal.ErrSettled, "it runs")
	j.Settle(e.ID, effect.Unknown, "no answer", 0)
	e.Repeats = 1
	require.NoError(t, j.Begin(t.Context(), e))
	j.Settle(e.ID, effect.Failed, "not-sent: lost", 0)
	got, _ := j.Get(e.ID)
	require.Equal(t, effect.Unknown, got.State)
	require.NoError(t, j.Begin(t.Context(), e))
	require.NoError(t, j.Close())

	j = open(t, cfg)
	got, _ = j.Get(e.ID)
	require.Equal(t, effect.Unknown, got.State)
	_, unknown := j.Counts("L1")
	require.Equal(t, 1, unknown)
	require.NoError(t, j.Begin(t.Context(), e))
	j.Settle(e.ID, effect.Succeeded, "", 200)
	j.Settle(e.ID, effect.Failed, "late", 0)
	got, _ = j.Get(e.ID)
	require.Equal(t, effect.Succeeded, got.State)
	require.ErrorIs(t, j.Begin(t.Context(), e), journal.ErrSettled)
	_, unknown = j.Counts("L1")
	require.Zero(t, unknown)
}
