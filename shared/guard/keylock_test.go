package guard_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/guard"
)

// openWrite is a write that runs until the test ends it. Use it in a bubble of synctest.
type openWrite struct {
	tokens []guard.Token
	cancel func()

	mu   sync.Mutex
	held context.Context
	err  error
}

func beginWrite(t *testing.T, g *guard.Guard, tokens []guard.Token) *openWrite {
	ctx, cancel := context.WithCancel(t.Context())
	w := &openWrite{tokens: tokens, cancel: cancel}
	go func() {
		held, leave, err := g.HoldTokens(ctx, tokens)
		w.mu.Lock()
		w.held, w.err = held, err
		w.mu.Unlock()
		if err == nil {
			<-ctx.Done()
			leave()
		}
	}()
	synctest.Wait()
	return w
}

func (w *openWrite) end() {
	w.cancel()
	synctest.Wait()
}

// result returns two nils while the write waits.
func (w *openWrite) result() (context.Context, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.held, w.err
}

func (w *openWrite) isAdmitted() bool {
	held, _ := w.result()
	return held != nil
}

func (w *openWrite) isRefused() bool {
	_, err := w.result()
	return err != nil
}

func (w *openWrite) isOvertaken() bool {
	held, _ := w.result()
	return held != nil && context.Cause(held) == guard.ErrOvertaken
}

func TestKeyLock_InnerRunsShareTheOuterScope(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := guard.New(guard.NewMemory())
		a := beginWrite(t, g, parseTokens(t, "a;1;A;;", "group;1;G;;"))
		b := beginWrite(t, g, parseTokens(t, "b;1;B;;", "group;1;G;;"))
		require.True(t, b.isAdmitted())
		again := beginWrite(t, g, parseTokens(t, "a;1;A;;", "group;1;G;;"))
		require.False(t, again.isAdmitted(), "it has the first token of a")

		newer := beginWrite(t, g, parseTokens(t, "group;2;H;;"))
		require.True(t, a.isOvertaken())
		require.True(t, b.isOvertaken())
		require.ErrorIs(t, <-startWrite(t, g, "c;1;C;;", "group;1;G;;"), guard.ErrStale)
		b.end()
		require.False(t, newer.isAdmitted())
		a.end()
		require.True(t, newer.isAdmitted())
	})
}

func TestKeyLock_AJobDoesNotOvertakeItself(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := guard.New(guard.NewMemory())
		slow := beginWrite(t, g, parseTokens(t, "prod;1;P;;", "cache;1;A;;"))
		queued := beginWrite(t, g, slow.tokens)
		inner := beginWrite(t, g, parseTokens(t, "cache;2;B;;", "prod;1;P;;"))
		for _, older := range []*openWrite{slow, queued} {
			require.True(t, older.isAdmitted())
			require.False(t, older.isOvertaken())
			require.False(t, inner.isAdmitted())
			older.end()
		}
		require.True(t, inner.isAdmitted())

		beginWrite(t, g, parseTokens(t, "cache;3;C;;", "prod;1;P;;"))
		require.True(t, inner.isOvertaken(), "its first lease has ended")
	})
}

const randomSlots = 4

// serialMarks fails the test if two goroutines load one key at the same time.
type serialMarks struct {
	*guard.Memory
	t       *testing.T
	callers [randomSlots]atomic.Int32
}

func (m *serialMarks) Load(k guard.Key) (guard.Mark, error) {
	assert.EqualValues(m.t, 1, m.callers[k.Slot].Add(1), "callers for %s", k)
	defer m.callers[k.Slot].Add(-1)
	runtime.Gosched()
	return m.Memory.Load(k)
}

// drawTokens mostly uses the current epochs, and sometimes a newer or a stale one.
func drawTokens(t *testing.T, r *rand.Rand, current []epoch.Epoch) (tokens []guard.Token) {
	count := 1 + r.IntN(3)
	for _, slot := range r.Perm(randomSlots)[:count] {
		e := current[slot]
		switch r.IntN(12) {
		case 0:
			e--
		case 1:
			e++
			current[slot] = e
		}
		tokens = append(tokens, guard.Token{
			Keys: []guard.Key{key(t, uint32(slot))},
			Mark: guard.Mark{Epoch: e, Lease: e.String()},
		})
	}
	return tokens
}

func (w *openWrite) excludes(other *openWrite) bool {
	for _, mine := range w.tokens {
		for _, theirs := range other.tokens {
			if mine.Keys[0] == theirs.Keys[0] && mine.Mark != theirs.Mark {
				return true
			}
		}
	}
	return w.tokens[0].Keys[0] == other.tokens[0].Keys[0]
}

// checkOrder requires that a write waits exactly while an earlier one excludes it. So the earliest write
// always runs, and none deadlocks or starves.
func checkOrder(t *testing.T, open []*openWrite, highest map[guard.Key]epoch.Epoch) {
	for i, w := range open {
		mustWait := slices.ContainsFunc(open[:i], w.excludes)
		require.Equal(t, !mustWait, w.isAdmitted(), "%v", w.tokens)
		if mustWait {
			continue
		}
		for _, token := range w.tokens {
			k := token.Keys[0]
			require.GreaterOrEqual(t, token.Mark.Epoch, highest[k], "%s", k)
			highest[k] = token.Mark.Epoch
		}
	}
}

func TestKeyLock_RandomWritesKeepOrderAndNeverDeadlock(t *testing.T) {
	t.Parallel()
	for seed := range uint64(200) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runRandomWrites(t, seed) })
		})
	}
}

func runRandomWrites(t *testing.T, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 0))
	g := guard.New(&serialMarks{Memory: guard.NewMemory(), t: t})
	current := slices.Repeat([]epoch.Epoch{2}, randomSlots)
	highest := map[guard.Key]epoch.Epoch{}
	var open []*openWrite
	for range 100 {
		if i := r.IntN(12); i < len(open) {
			open[i].end()
			open = slices.Delete(open, i, i+1)
		} else {
			open = append(open, beginWrite(t, g, drawTokens(t, r, current)))
		}
		for _, w := range open {
			if _, err := w.result(); err != nil {
				var stale *guard.StaleError
				require.ErrorAs(t, err, &stale)
				require.Less(t, stale.Offered, current[stale.Key.Slot], "a current token was refused")
			}
		}
		open = slices.DeleteFunc(open, (*openWrite).isRefused)
		checkOrder(t, open, highest)
	}
}
