package operator

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

func TestDeriveReset_NeedsAnOperatorOnlyIfNoHookHelps(t *testing.T) {
	t.Parallel()
	board, err := scope.Parse("acme/device:board-1")
	require.NoError(t, err)
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	ended := func(ago time.Duration) lease.Lease {
		return lease.Lease{State: lease.Ended, Unsettled: true, EndedAt: now.Add(-ago)}
	}
	fail := func(f *ResetFacts) {
		failed := ended(time.Minute)
		failed.Purpose = lease.Clean
		failed.Marks = lease.Marks{"reset-failed": "no power"}
		f.Unsettled = []lease.Lease{failed, ended(20 * time.Minute), failed}
	}
	hook := []lease.Lease{{Purpose: lease.Clean, Node: "lab-1"}}
	drain := []reservation.Reservation{{Kind: reservation.Drain, On: board.String(), State: reservation.Active}}
	for name, c := range map[string]struct {
		change      func(*ResetFacts)
		isAutomatic bool
		text        string
	}{
		"a hook":           {func(*ResetFacts) {}, true, "it waits for its reset"},
		"no hook":          {func(f *ResetFacts) { f.HasHook = false }, false, "it waits for its reset"},
		"a data loss":      {func(f *ResetFacts) { f.Record.Forgotten = true }, false, "it waits for its reset"},
		"no run":           {func(f *ResetFacts) { f.Now = now.Add(maxResetPause) }, false, "its reset is overdue"},
		"a long run":       {func(f *ResetFacts) { f.Now, f.Held = now.Add(maxResetPause), hook }, true, "node lab-1 is resetting it"},
		"runs without end": {func(f *ResetFacts) { f.Now, f.Held = now.Add(maxResetTime), hook }, false, "its reset is overdue"},
		"retries":          {fail, true, "its reset has failed 2 times, and is retried: no power"},
		"ten failures": {
			func(f *ResetFacts) { fail(f); f.Unsettled[0].Marks["reset-attempt"] = "10" },
			false, "its reset has failed 10 times, and is still retried: no power",
		},
		"a drain": {
			func(f *ResetFacts) { fail(f); f.Now, f.Reservations = now.Add(maxResetTime), drain },
			true, "its reset has failed 2 times, and is not retried during the drain: no power",
		},
	} {
		f := ResetFacts{
			Now:       now,
			Record:    lease.Record{Scope: board, State: lease.Blocked},
			Policy:    lease.Policy{OnUncleanEnd: lease.CleanAfter},
			HasHook:   true,
			Unsettled: []lease.Lease{ended(time.Second)},
		}
		c.change(&f)
		require.Equal(t, c.isAutomatic, f.DeriveReset().IsAutomatic, name)
		require.Equal(t, c.text, f.DeriveReset().String(), name)
	}
}

func TestDeriveReset_StaysAFaultWhileTheHookRuns(t *testing.T) {
	t.Parallel()
	blockedAt := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for name, c := range map[string]struct {
		runAfter time.Duration
		attempt  string // of the last failure
		isFault  bool
	}{
		"a slow first run":                     {runAfter: time.Second},
		"a retry after two failures":           {runAfter: time.Minute, attempt: "2"},
		"a retry after three failures":         {runAfter: time.Minute, attempt: "3", isFault: true},
		"the first run of a host that is back": {runAfter: 15 * time.Minute, isFault: true},
	} {
		ended := lease.Lease{State: lease.Ended, Unsettled: true, EndedAt: blockedAt}
		if c.attempt != "" {
			ended.Marks = lease.Marks{"reset-failed": "no power", "reset-attempt": c.attempt}
		}
		f := ResetFacts{
			Now:       blockedAt.Add(20 * time.Minute),
			Record:    lease.Record{State: lease.Blocked},
			Policy:    lease.Policy{OnUncleanEnd: lease.CleanAfter},
			Held:      []lease.Lease{{Purpose: lease.Clean, Node: "lab-1", AcquiredAt: blockedAt.Add(c.runAfter)}},
			Unsettled: []lease.Lease{ended},
		}
		require.Equal(t, c.isFault, f.DeriveReset().isFault(), name)
	}
}
