//go:build linux

package once

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/idempotency"
)

// Data 0.1: its records have the code only in their text.
func TestARepeatEndsWithTheStoredExitCode(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		record idempotency.Record
		code   int
	}{
		{idempotency.Record{Ref: "exit code 7; no such image", ExitCode: 7}, 7},
		{idempotency.Record{Ref: "the image does not exist", ExitCode: 7}, 7},
		{idempotency.Record{Ref: "exit code 7; no such image"}, 7},
		{idempotency.Record{Ref: "a person has looked"}, 1},
	} {
		require.Equal(t, c.code, storedExitCode(c.record), c.record.Ref)
	}
	told := toStoredOutcome(effect.Failed, 7, "exit code 7", "no such image")
	require.Equal(t, idempotency.Outcome{State: idempotency.FailedTerminal, Ref: "exit code 7; no such image", ExitCode: 7}, told)
	require.Zero(t, toStoredOutcome(effect.Unknown, 28, "exit code 28", "").ExitCode, "no repeat ends with it")
}
