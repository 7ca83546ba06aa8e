package forward_test

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/forward"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestConnection_TellsAStopItsHoldsAndHowLongItIsQuiet(t *testing.T) {
	t.Parallel()
	for _, isReadOnly := range []bool{false, true} {
		url, conns := device(t)
		b := setupWith(t, forward.Provider{Name: "console", URL: url, ReadOnly: isReadOnly}, nil)
		b.publish(func(term *ownership.Term) {
			term.UncertainAt = term.UncertainAt.Add(time.Hour)
			term.Deadline = term.Deadline.Add(time.Hour)
		})
		readState := func() egress.ConnectionState { return slices.Collect(maps.Values(b.pending.ListConnections()))[0] }
		caller := b.dial()
		board := <-conns
		write(t, board, "$")
		read(t, caller, 1)
		require.Equal(t, b.hold.Term.Key, readState().Caller)
		require.Equal(t, []ownership.Key{b.hold.Term.Key}, readState().Holds)
		require.Equal(t, !isReadOnly, readState().IsFenced)

		b.skipped.Add(int64(time.Minute))
		require.GreaterOrEqual(t, readState().QuietFor, time.Minute)
		write(t, board, "log")
		read(t, caller, 3)
		require.Less(t, readState().QuietFor, time.Minute)

		b.skipped.Add(int64(time.Minute))
		write(t, caller, "ls")
		read(t, board, 2)
		require.Less(t, readState().QuietFor, time.Minute)

		b.lose()
		b.stop()
		require.Empty(t, b.pending.ListConnections())
	}
}
