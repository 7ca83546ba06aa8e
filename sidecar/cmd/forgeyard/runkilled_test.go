package main

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// TestFC12_ACommandThatIsKilledWithTheLeaseHasAnUnknownOutcome. One that ended before, and left
// processes behind, has none.
func TestFC12_ACommandThatIsKilledWithTheLeaseHasAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	const leaves = `(setsid sh -c 'trap "" TERM HUP; echo daemon $$; while :; do sleep 1000; done' &)`
	for name, c := range map[string]struct {
		script, killGrace string
		unknown           int
	}{
		"killed": {`trap "" TERM; ` + leaves + `; sleep 1000`, "100ms", 1}, "ended by itself": {leaves, "1h", 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := sidecartest.Start(t, slow())
			p := startRun(t, s.Socket, []string{"--kill-grace", c.killGrace}, "sh", "-c", c.script)
			p.hearPID()
			if c.unknown == 0 {
				require.Contains(t, p.hear(p.errs), "the command left processes behind")
			}
			s.Authority.ForceRelease(parse(t, prod), "sre01", "it hangs")
			code, line := p.end()
			require.Equal(t, cli.ExitLost, code, line)
			require.Equal(t, c.unknown, released(t, s).Unknown)
		})
	}
}

// TestFC12_ACommandThatASignalKilledHasAnUnknownOutcome, although its lease is fine. One that was asked
// to end, or has failed, has ended by itself.
func TestFC12_ACommandThatASignalKilledHasAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	for script, c := range map[string]struct{ code, unknown int }{
		"kill -KILL $$": {137, 1}, "kill -SEGV $$": {139, 1}, "sh -c 'kill -KILL $$'; exit $?": {137, 1},
		"kill -TERM $$": {143, 0}, "kill -INT $$": {130, 0}, "exit 1": {1, 0}, "exit 128": {128, 0}, "exit 255": {255, 0},
	} {
		t.Run(script, func(t *testing.T) {
			t.Parallel()
			s := sidecartest.Start(t, slow())
			p := startRun(t, s.Socket, []string{"--scope", "acme/migration:orders"}, "sh", "-c", script)
			code, line := p.end()
			require.Equal(t, c.code, code, line)
			for range 2 {
				r := released(t, s)
				require.Equal(t, lease.Released, r.Why)
				require.Equal(t, c.unknown, r.Unknown)
			}
			require.Equal(t, 2*c.unknown, p.status().Unknown)
		})
	}
}

// TestFC12_ASignalThatTheRunPassesOnLeavesNothingUnknown: an operator or a runner cancels the job.
func TestFC12_ASignalThatTheRunPassesOnLeavesNothingUnknown(t *testing.T) {
	t.Parallel()
	for _, signal := range []unix.Signal{unix.SIGINT, unix.SIGTERM} {
		t.Run(fmt.Sprint(signal), func(t *testing.T) {
			t.Parallel()
			s := sidecartest.Start(t, slow())
			p := startRun(t, s.Socket, nil, waiter(":")...)
			p.hearPID()
			require.NoError(t, p.cmd.Process.Signal(signal))
			code, line := p.end()
			require.Equal(t, 128+int(signal), code, line)
			require.Zero(t, released(t, s).Unknown)
		})
	}
}
