package sharedintent_test

import (
	"crypto/rand"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/journal/sharedintent"
)

func connection() effect.Effect {
	return effect.Effect{
		ID: "first", Lease: "L", Provider: "web", Operation: "connect web1:22", State: effect.Started,
		Stream: true, UnknownCause: effect.CauseConnection, StartedAt: time.Unix(1, 0),
	}
}

func TestUse_SharesOnlyWhatSaysTheSame(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name     string
		change   func(*effect.Effect)
		isShared bool
	}{
		{"another id", func(e *effect.Effect) { e.ID = "second" }, true},
		{"another time", func(e *effect.Effect) { e.StartedAt = time.Unix(2, 0) }, true},
		{"a copy", func(e *effect.Effect) { e.CopyOf = "outer" }, true},
		{"another lease", func(e *effect.Effect) { e.Lease = "M" }, false},
		{"another provider", func(e *effect.Effect) { e.Provider = "db" }, false},
		{"another address", func(e *effect.Effect) { e.Digest[0] = 1 }, false},
		{"another step", func(e *effect.Effect) { e.Steps = "migrate" }, false},
	}
	for _, tt := range tests {
		var table sharedintent.Table
		table.Use(connection(), rand.Text)
		next := connection()
		tt.change(&next)
		_, isNew := table.Use(next, rand.Text)
		require.Equal(t, tt.isShared, !isNew, tt.name)
	}

	require.True(t, sharedintent.IsShareable(connection()))
	container := effect.Effect{UnknownCause: effect.CauseConnection, Container: "c0ffee"}
	require.False(t, sharedintent.IsShareable(container))
	tunnel := effect.Effect{Stream: true, UnknownCause: effect.CauseOther}
	require.False(t, sharedintent.IsShareable(tunnel))
}

func TestEndUnused_EndsAnIntentAfterAWholeInterval(t *testing.T) {
	t.Parallel()
	var table sharedintent.Table
	first, _ := table.Use(connection(), rand.Text)
	require.Empty(t, table.EndUnused())
	table.Use(connection(), rand.Text)
	require.Empty(t, table.EndUnused())

	ends := table.EndUnused()
	require.Len(t, ends, 1)
	require.Equal(t, first.Record.ID, ends[0].ID)
	require.False(t, ends[0].Open())
	require.True(t, table.IsEmpty())
}

func TestEndAfter_LetsTheNextConnectionSyncAGivenUpWrite(t *testing.T) {
	t.Parallel()
	var table sharedintent.Table
	table.Use(connection(), rand.Text)
	record := connection()
	record.State = effect.Unknown
	require.Empty(t, table.EndAfter(record), "a shared intent says as much")

	record.UnknownCause = effect.CauseConnectionWrite
	record.Lease = "other"
	require.Empty(t, table.EndAfter(record))
	record.Lease = "L"
	require.Len(t, table.EndAfter(record), 1)
}

func TestIsLogWhole_NeedsTheNotedEndInTheSameLog(t *testing.T) {
	t.Parallel()
	type end = sharedintent.LogEnd
	noted := end{Log: 7, Records: 10}
	require.True(t, sharedintent.IsLogWhole(noted, noted))
	require.True(t, sharedintent.IsLogWhole(end{Log: 7, Records: 11}, noted))
	require.False(t, sharedintent.IsLogWhole(end{Log: 7, Records: 9}, noted))
	require.False(t, sharedintent.IsLogWhole(end{Log: 8, Records: 11}, noted))
	require.False(t, sharedintent.IsLogWhole(end{}, end{}))
}
