package once_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/sidecar/keeper"
)

// TestI7_RandomFaultsNeverExecuteTwice lets one request be repeated while its
// authority falls silent, loses answers and ends sessions, and while the sidecar or the
// machine is restarted. An execution must have been allowed by the word on the one
// before that nothing had happened. When all is well again the authority believes
// that something runs exactly when it does.
func TestI7_RandomFaultsNeverExecuteTwice(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		b := setup(t)
		defer func() { b.stop() }()
		b.patience = 2 * time.Millisecond
		machine := boot
		b.restart(machine)
		var runs *idempotency.Record // what was told to execute, and has not said how it went
		free := true
		begin := func(*rapid.T) {
			a, err := b.begin("k")
			switch {
			case err != nil:
				require.True(rt, errors.Is(err, keeper.ErrUnreachable), "%v", err)
			case a.Code == idempotency.Begun:
				require.True(rt, free, "executed twice")
				runs, free = a.Record, false
			}
		}
		end := func(say func(r idempotency.Record)) func(*rapid.T) {
			return func(t *rapid.T) {
				if runs == nil {
					t.Skip("nothing runs")
				}
				say(*runs)
				runs = nil
			}
		}
		rt.Repeat(map[string]func(*rapid.T){
			"begin": begin,
			"complete": end(func(r idempotency.Record) {
				_, err := b.Complete(t.Context(), finding(r, "web-42"))
				require.NoError(rt, err)
			}),
			"never executed": end(func(r idempotency.Record) {
				f := finding(r, "no such program")
				f.Outcome.State, f.Rerun = idempotency.FailedTerminal, true
				_, err := b.Complete(t.Context(), f)
				require.NoError(rt, err)
				free = true
			}),
			"killed":           end(func(r idempotency.Record) { b.Abandon(r.Attempt, "killed") }),
			"machine restarts": end(func(idempotency.Record) { machine += "x"; b.restart(machine) }), // no boot id comes back
			"sidecar restarts": func(*rapid.T) { b.restart(machine) },
			"silence":          func(t *rapid.T) { b.authority.SetSilent(rapid.Bool().Draw(t, "silent")) },
			"lost answers":     func(t *rapid.T) { b.authority.DropKeyResponses(rapid.Bool().Draw(t, "lost")) },
			"session ends":     func(*rapid.T) { b.authority.ExpireSession() },
		})
		b.authority.SetSilent(false)
		b.authority.DropKeyResponses(false)
		b.patience = 20 * time.Second
		b.restart(machine)
		begin(nil)
		state := b.authority.KeyRecord(name("k")).State
		if runs == nil {
			require.NotEqual(rt, idempotency.InProgress, state)
		} else {
			require.Contains(rt, []idempotency.State{idempotency.InProgress, idempotency.Unknown}, state)
		}
	})
}
