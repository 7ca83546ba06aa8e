package guardtest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/guard"
)

// testRandomOffersMatchJudge offers random marks under random slots and expects what Judge says.
func testRandomOffersMatchJudge(t *testing.T, b *bench) {
	scopes := 0
	rapid.Check(t, func(t *rapid.T) {
		scopes++
		name, seen := fmt.Sprint("walk-", scopes), map[guard.Key]guard.Mark{}
		for range rapid.IntRange(1, 8).Draw(t, "steps") {
			if rapid.IntRange(0, 9).Draw(t, "restart") == 0 {
				b.Restart()
			}
			slots := rapid.SliceOfNDistinct(rapid.Uint32Range(0, 2), 1, 3, rapid.ID).Draw(t, "slots")
			slices.Sort(slots)
			m := newMark(epoch.Epoch(rapid.Uint64Range(1, 4).Draw(t, "epoch")), rapid.SampledFrom([]string{"A", "B"}).Draw(t, "lease"))
			want := modelVerdict(seen, slotKeys(name, slots...), m)
			got := b.tryWrite(t, slotKeys(name, slots...), m)
			require.Contains(t, []string{"written", "stale", "conflict"}, got)
			// Which slot is named first is the guard's own affair.
			require.Equal(t, want == "written", got == "written", "%v under %v after %v: %s", m, slots, seen, got)
		}
	})
}

// modelVerdict is the model: all slots are judged, then all are marked.
func modelVerdict(seen map[guard.Key]guard.Mark, ks []guard.Key, m guard.Mark) string {
	for _, k := range ks {
		if _, err := guard.Judge(k, seen[k], m); err != nil {
			return verdictFromError(err)
		}
	}
	for _, k := range ks {
		seen[k] = m
	}
	return "written"
}

// testNewerWaitsForSlowWrite: the newer holder waits for the write that was admitted before it,
// instead of overtaking it.
func testNewerWaitsForSlowWrite(t *testing.T, b *bench) {
	k := slotKeys("big", 0, 1)
	entered, leave := make(chan struct{}), make(chan struct{})
	var order []string
	var wg sync.WaitGroup
	var older, newer error
	wg.Go(func() {
		older = b.Write(context.Background(), k, newMark(7, "A"), func() error {
			close(entered)
			<-leave
			order = append(order, "old")
			return nil
		})
	})
	<-entered
	begun := make(chan struct{})
	wg.Go(func() {
		close(begun)
		newer = b.Write(context.Background(), k[1:], newMark(9, "B"), func() error {
			order = append(order, "new")
			return nil
		})
	})
	<-begun
	if !b.OneWriter {
		require.Equal(t, "written", b.tryWrite(t, slotKeys("big", 2), newMark(8, "C")), "a slot beside it does not wait")
	}
	close(leave)
	wg.Wait()
	require.NoError(t, older)
	require.NoError(t, newer)
	require.Equal(t, []string{"old", "new"}, order)
}

// testConcurrentWritesKeepOrder: whatever the order in which they come, tokens only ever rise at the
// place that is written to.
func testConcurrentWritesKeepOrder(t *testing.T, b *bench) {
	var mu sync.Mutex
	var landed []epoch.Epoch
	var wg sync.WaitGroup
	for _, n := range rand.Perm(24) {
		e := epoch.Epoch(n/2 + 1) // each lease writes twice
		wg.Go(func() {
			err := b.Write(context.Background(), slotKeys("big", 0), newMark(e, fmt.Sprint("L", e)), func() error {
				mu.Lock()
				defer mu.Unlock()
				landed = append(landed, e)
				return nil
			})
			if v := verdictFromError(err); v != "written" && v != "stale" {
				t.Errorf("token %d: %s", e, v)
			}
		})
	}
	wg.Wait()
	require.True(t, slices.IsSorted(landed), "%v", landed)
	require.Equal(t, epoch.Epoch(12), landed[len(landed)-1], "the newest is never refused")
}

// testWaitingWriterCanCancel: a writer that waits behind a slow write can give up. Only a guard in
// its own process knows whether it has written then.
func testWaitingWriterCanCancel(t *testing.T, b *bench) {
	if b.OneWriter {
		t.Skip("the service lets one write in at a time, and whoever waits for that cannot give up")
	}
	k := slotKeys("big", 0)
	entered := make(chan struct{})
	leave := make(chan struct{})
	done := make(chan error, 1)
	go func() {
		done <- b.Write(context.Background(), k, newMark(7, "A"), func() error { close(entered); <-leave; return nil })
	}()
	<-entered
	ctx, cancel := context.WithCancel(context.Background())
	gone := make(chan error, 1)
	go func() { gone <- b.Write(ctx, k, newMark(9, "B"), func() error { return nil }) }()
	cancel()
	require.Error(t, <-gone)
	close(leave)
	require.NoError(t, <-done)
	require.Equal(t, "written", b.tryWrite(t, k, newMark(9, "B")))
}
