package journal_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

// still returns a configuration whose clock stands, so that small records stay in the log.
func still(t *testing.T) (journal.Config, *clocktest.Manual) {
	cfg, m := config(t), clocktest.New(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC))
	cfg.Clock = m
	return cfg, m
}

// files is the content of the store and the log, by the end of their names.
type files map[string][]byte

func readFiles(t *testing.T, cfg journal.Config) files {
	f := files{}
	for _, suffix := range []string{"", ".wal"} {
		if text, err := os.ReadFile(cfg.Path + suffix); err == nil {
			f[suffix] = text
		} else {
			require.ErrorIs(t, err, os.ErrNotExist)
		}
	}
	return f
}

func (f files) write(t *testing.T, cfg journal.Config) journal.Config {
	for suffix, text := range f {
		require.NoError(t, os.WriteFile(cfg.Path+suffix, text, 0o600))
	}
	return cfg
}

// kill leaves the files as the end of the process would.
func kill(t *testing.T, j *journal.Journal, cfg journal.Config) {
	f := readFiles(t, cfg)
	require.NoError(t, j.Close())
	f.write(t, cfg)
}

func large(id string, bytes int) effect.Effect {
	e := intent(id)
	e.Operation = strings.Repeat("x", bytes)
	return e
}

// The process is killed after each commit, before or after its move, while the log goes round. The
// tests of package wal break the single writes.
func TestI11_AKillAtAnyCommitLosesNothingThatWasDurable(t *testing.T) {
	t.Parallel()
	cfg, _ := still(t)
	var moving sync.Mutex
	moves := 0
	cfg.Move = func(move func() error) error {
		moving.Lock()
		defer moving.Unlock()
		moves++
		return move()
	}
	check := func(intents, outcomes int) {
		moving.Lock()
		left := readFiles(t, cfg)
		moving.Unlock()
		next, _ := still(t)
		after := open(t, left.write(t, next))
		defer after.Close()
		require.Zero(t, after.Damage())
		for i := range intents {
			e, _ := after.Find("acme/environment:prod", "git", fmt.Sprint("key-", i))
			require.Equal(t, map[bool]effect.State{true: effect.Succeeded, false: effect.Unknown}[i < outcomes], e.State, "effect %d", i)
		}
	}
	j := open(t, cfg)
	const effects = 8
	for i := range effects {
		require.NoError(t, j.Begin(t.Context(), large(fmt.Sprint(i), 300<<10)))
		check(i+1, i)
		j.Settle(fmt.Sprint(i), effect.Succeeded, "", 200)
		require.NoError(t, j.Flush(t.Context()))
		check(i+1, i+1)
	}
	require.NoError(t, j.Close())
	check(effects, effects)
	require.Positive(t, moves)
}

func TestReadsSeeWhatIsInTheLogAndAfterItsMove(t *testing.T) {
	t.Parallel()
	cfg, m := still(t)
	moved := make(chan error, 1)
	cfg.Move = func(move func() error) error { err := move(); moved <- err; return err }
	j := open(t, cfg)
	do(t, j, intent("01"))
	require.NoError(t, j.Flush(t.Context()))
	read := func(j *journal.Journal) {
		e, _ := j.Find("acme/environment:prod", "git", "key-01")
		require.Equal(t, 201, e.Status)
		e, _ = j.Get("01")
		require.Equal(t, 201, e.Status)
		require.Equal(t, map[string]effect.State{"01": effect.Succeeded}, states(j.List(journal.Filter{})))
	}
	read(j)
	require.NotContains(t, string(readFiles(t, cfg)[""]), "key-01")
	m.WaitForTimers(1)
	m.Advance(time.Second)
	require.NoError(t, <-moved)
	read(j)
	require.Contains(t, string(readFiles(t, cfg)[""]), "key-01")
}

func TestI6_WhatWasToldIsToldAgainAfterAKill(t *testing.T) {
	t.Parallel()
	cfg, _ := still(t)
	j := open(t, cfg)
	require.NoError(t, j.Begin(t.Context(), intent("01")))
	require.NoError(t, j.Begin(t.Context(), intent("02")))
	j.Changes(10)
	require.NoError(t, j.Empty(t.Context()))
	require.NoError(t, j.Begin(t.Context(), intent("03")))
	j.Told("03")
	j.Settle("01", effect.Succeeded, "", 200)
	j.Acknowledge(j.Changes(1))
	j.Settle("02", effect.Succeeded, "", 200)
	j.Settle("03", effect.Failed, "refused by the provider", 422)
	require.NoError(t, j.Flush(t.Context()))
	kill(t, j, cfg)
	again := open(t, cfg)
	require.Equal(t, j.ID(), again.ID())
	again.Retell([]string{"L"})
	require.Equal(t, map[string]effect.State{"02": effect.Succeeded, "03": effect.Failed}, states(again.Changes(10)))
}

func TestAStopLeavesNothingInTheLog(t *testing.T) {
	t.Parallel()
	cfg, _ := still(t)
	j := open(t, cfg)
	do(t, j, intent("01"))
	require.NoError(t, j.Close())
	require.NoError(t, os.Remove(cfg.Path+".wal"))
	again := open(t, cfg)
	require.Zero(t, again.Damage())
	require.Equal(t, j.ID(), again.ID())
	require.Equal(t, map[string]effect.State{"01": effect.Succeeded}, states(again.List(journal.Filter{})))
}

// Under its old name, the journal would account for a lease without the intents that it has lost.
func TestI6_ADamagedLogHidesNoIntent(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		damage func(text []byte) []byte
		left   int
	}{
		"in the middle": {func(b []byte) []byte { return bytes.Replace(b, []byte("key-03"), []byte("key-3O"), 1) }, 2},
		"at the end":    {func(b []byte) []byte { return b[:bytes.Index(b, []byte("key-04"))] }, 3},
		"missing":       {func([]byte) []byte { return nil }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg, _ := still(t)
			j := open(t, cfg)
			do(t, j, intent("01"))
			require.NoError(t, j.Empty(t.Context()))
			for _, id := range []string{"02", "03", "04"} {
				require.NoError(t, j.Begin(t.Context(), intent(id)))
			}
			kill(t, j, cfg)
			text := tc.damage(readFiles(t, cfg)[".wal"])
			require.NoError(t, os.Remove(cfg.Path+".wal"))
			if text != nil {
				files{".wal": text}.write(t, cfg)
			}
			again := open(t, cfg)
			require.ErrorContains(t, again.Damage().Cause, cfg.Path+".wal is damaged")
			aside, err := filepath.Glob(cfg.Path + "*.damaged-*")
			require.NoError(t, err)
			require.Equal(t, again.Damage().SetAside, strings.Join(aside, " "))
			require.NotEqual(t, j.ID(), again.ID())
			require.Len(t, states(again.List(journal.Filter{})), tc.left)
			require.NoError(t, again.Begin(t.Context(), intent("05")))
		})
	}
}

func TestAMoveThatFailsEndsAdmission(t *testing.T) {
	t.Parallel()
	cfg := config(t)
	cfg.Move = func(func() error) error { return syscall.EIO }
	j := open(t, cfg)
	require.NoError(t, j.Begin(t.Context(), intent("01")))
	<-j.Failed()
	require.ErrorIs(t, j.Begin(t.Context(), intent("02")), syscall.EIO)
	require.NoError(t, j.Close())
	require.Equal(t, map[string]effect.State{"01": effect.Unknown}, states(open(t, cfg).List(journal.Filter{})))
}

func TestALogThatCannotBeWrittenEndsAdmission(t *testing.T) {
	t.Parallel()
	cfg := config(t)
	require.NoError(t, os.Mkdir(cfg.Path+".wal", 0o700))
	j := open(t, cfg)
	err := j.Begin(t.Context(), intent("01"))
	require.ErrorIs(t, err, journal.ErrFailed)
	require.ErrorContains(t, err, cfg.Path+".wal")
}

func TestAGroupThatIsLargerThanTheLogGoesToTheStore(t *testing.T) {
	t.Parallel()
	cfg, _ := still(t)
	j := open(t, cfg)
	require.NoError(t, j.Begin(t.Context(), intent("01")))
	require.NoError(t, j.Begin(t.Context(), large("02", 5<<20)))
	require.NoError(t, j.Begin(t.Context(), intent("03")))
	kill(t, j, cfg)
	_, unknown := open(t, cfg).Counts("L")
	require.Equal(t, 3, unknown)
}

func TestI11_AnAppendedOutcomeSurvivesAKill(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*journal.Journal) error{
		"with an open log": func(*journal.Journal) error { return nil },
		"without a log":    func(j *journal.Journal) error { return j.Empty(t.Context()) },
	} {
		cfg, _ := still(t)
		j := open(t, cfg)
		require.NoError(t, j.Begin(t.Context(), intent("01")))
		require.NoError(t, prepare(j))
		j.Told("01")
		j.Settle("01", effect.Succeeded, "", 204)
		j.AppendOutcomes()
		kill(t, j, cfg)
		again := open(t, cfg)
		again.Retell([]string{"L"})
		require.Equal(t, map[string]effect.State{"01": effect.Succeeded}, states(again.Changes(10)), name)
	}
}

// The commit has an intent whose caller has given up. Its outcome must not overtake it.
func TestAnOutcomeIsAppendedDuringACommit(t *testing.T) {
	t.Parallel()
	cfg, _ := still(t)
	impatient, giveUp := context.WithCancel(t.Context())
	commits, resume := 0, make(chan struct{})
	cfg.Commit = func(commit func() error) error {
		commits++
		if commits == 2 {
			giveUp()
			<-resume
		}
		return commit()
	}
	j := open(t, cfg)
	require.NoError(t, j.Begin(t.Context(), intent("01")))
	require.ErrorIs(t, j.Begin(impatient, intent("02")), context.Canceled)
	j.Settle("01", effect.Succeeded, "", 204)
	j.Settle("02", effect.Failed, "not-sent: journal", 0)
	j.AppendOutcomes()
	during := readFiles(t, cfg)
	close(resume)
	require.NoError(t, j.Flush(t.Context()))
	for _, f := range []files{during, readFiles(t, cfg)} {
		next, _ := still(t)
		again := open(t, f.write(t, next))
		require.Equal(t, map[string]effect.State{"01": effect.Succeeded, "02": effect.Failed}, states(again.List(journal.Filter{})))
	}
}

func TestI11_OutcomesOfManyCallersSurviveAKillWhileTheLogGoesRound(t *testing.T) {
	t.Parallel()
	cfg, _ := still(t)
	var moving sync.Mutex
	cfg.Move = func(move func() error) error {
		moving.Lock()
		defer moving.Unlock()
		return move()
	}
	j := open(t, cfg)
	var callers sync.WaitGroup
	for c := range 16 {
		callers.Go(func() {
			for i := range 20 {
				e := large(fmt.Sprint(c, "-", i), 10<<10)
				assert.NoError(t, j.Begin(t.Context(), e))
				j.Settle(e.ID, effect.Succeeded, "", 204)
				j.AppendOutcomes()
			}
		})
	}
	callers.Wait()
	moving.Lock()
	f := readFiles(t, cfg)
	moving.Unlock()
	next, _ := still(t)
	again := open(t, f.write(t, next))
	require.Equal(t, 16*20, len(again.List(journal.Filter{State: effect.Succeeded})))
}
