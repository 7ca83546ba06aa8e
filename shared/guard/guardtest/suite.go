package guardtest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Subject is a guard with a service around it.
type Subject struct {
	// Write offers a mark under the slots of one lease, and runs write if it is
	// admitted. Refusals are guard.ErrStale and guard.ErrConflict.
	Write func(ctx context.Context, keys []guard.Key, m guard.Mark, write func() error) error
	// Restart is what a restart of the service does; no Write runs meanwhile.
	Restart func()
	// Reported counts the conflicts that were reported to the service's owner.
	Reported func() int
	// OneWriter says that the service itself lets one write in at a time,
	// whatever it is under, and a waiting writer cannot give up.
	OneWriter bool
	// Before says that the check ends before the write begins, and that the
	// service itself keeps the order: it has tests of its own for that.
	Before bool
	// Authority has to sign the token of each write; nil: the guard trusts any token.
	Authority *Authority
}

// Harness makes a subject that has seen nothing.
type Harness func(t *testing.T) Subject

func Run(t *testing.T, h Harness) {
	for _, c := range []struct {
		name   string
		run    func(*testing.T, *bench)
		within bool // it needs check and write to be one step
	}{
		{"I3/a lower token is refused, after a restart too", testLowerTokenRejected, false},
		{"I3/whatever is asked, the answer is that of Judge", testRandomOffersMatchJudge, false},
		{"FC05/an equal token of another lease is refused and reported", testFC05EqualTokenOfOtherLeaseRejected, false},
		{"FC105/slots are apart", testFC105SlotsAreIndependent, false},
		{"FC105/a lease of several slots is compared in each of them", testFC105MultiSlotLeaseChecksEachSlot, false},
		{"I3/a slow older write never lands after a newer one", testNewerWaitsForSlowWrite, true},
		{"I3/many at once land in the order of their tokens", testConcurrentWritesKeepOrder, true},
		{"whoever waits can give up", testWaitingWriterCanCancel, true},
		{"only what an authority vouches for is believed, until it expires or its key is removed", testSignedTokensRequired, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			b := &bench{Subject: h(t)}
			if c.within && b.Before {
				t.Skip("the service keeps the order itself, and has tests of its own for that")
			}
			c.run(t, b)
		})
	}
}

// bench is a subject and the shorthands of the cases.
type bench struct{ Subject }

// slotKeys are slots of one scope.
func slotKeys(name string, slots ...uint32) []guard.Key {
	s, err := scope.New("acme", scope.RunnerFleet, name)
	if err != nil {
		panic(err) // the names are this package's own
	}
	var out []guard.Key
	for _, n := range slots {
		out = append(out, guard.Key{Scope: s, Slot: n})
	}
	return out
}

func newMark(e epoch.Epoch, lease string) guard.Mark { return guard.Mark{Epoch: e, Lease: lease} }

// tryWrite writes and says how that went: written, stale or conflict.
func (b *bench) tryWrite(t require.TestingT, ks []guard.Key, m guard.Mark) string {
	written := false
	err := b.Write(context.Background(), ks, m, func() error { written = true; return nil })
	answer := verdictFromError(err)
	require.Equal(t, answer == "written", written, "answer %v", err)
	if answer == "stale" {
		require.Contains(t, err.Error(), m.Epoch.String(), "a refusal names the token")
	}
	return answer
}

func verdictFromError(err error) string {
	switch {
	case err == nil:
		return "written"
	case errors.Is(err, guard.ErrStale):
		return "stale"
	case errors.Is(err, guard.ErrConflict):
		return "conflict"
	case errors.Is(err, guard.ErrUntrusted):
		return "untrusted"
	}
	return fmt.Sprintf("failed: %v", err)
}

func testLowerTokenRejected(t *testing.T, b *bench) {
	k := slotKeys("big", 0)
	require.Equal(t, "written", b.tryWrite(t, k, newMark(7, "A")))
	require.Equal(t, "written", b.tryWrite(t, k, newMark(7, "A")), "one lease writes more than once")
	require.Equal(t, "written", b.tryWrite(t, k, newMark(9, "B")))
	require.Equal(t, "stale", b.tryWrite(t, k, newMark(7, "A")))
	b.Restart()
	require.Equal(t, "stale", b.tryWrite(t, k, newMark(8, "A")))
	require.Equal(t, "written", b.tryWrite(t, k, newMark(9, "B")))
	require.Equal(t, "written", b.tryWrite(t, k, newMark(1<<62, "C")), "a token may have 63 bits")
	require.Equal(t, "stale", b.tryWrite(t, k, newMark(1<<62-1, "D")), "and no bit is lost")
	require.Equal(t, "written", b.tryWrite(t, slotKeys("small", 0), newMark(1, "E")), "another scope has marks of its own")
}

// Field case FC-05: The manager lost its state and issued epochs that were still in use. The fence compared only the
// number (https://github.com/golemcloud/golem/issues/3845).
// Here: A guard refuses and reports an equal token that belongs to another lease.
func testFC05EqualTokenOfOtherLeaseRejected(t *testing.T, b *bench) {
	k := slotKeys("big", 0)
	require.Equal(t, "written", b.tryWrite(t, k, newMark(7, "A")))
	require.Zero(t, b.Reported())
	require.Equal(t, "conflict", b.tryWrite(t, k, newMark(7, "B")))
	require.Equal(t, 1, b.Reported())
	b.Restart()
	require.Equal(t, "conflict", b.tryWrite(t, k, newMark(7, strings.ToLower("A"))), "leases are compared exactly")
	require.Equal(t, "written", b.tryWrite(t, k, newMark(7, "A")))
}

func testFC105SlotsAreIndependent(t *testing.T, b *bench) {
	require.Equal(t, "written", b.tryWrite(t, slotKeys("big", 1), newMark(9, "B")))
	require.Equal(t, "written", b.tryWrite(t, slotKeys("big", 2), newMark(8, "A")), "the older of two live permits has another slot")
	require.Equal(t, "written", b.tryWrite(t, slotKeys("big", 1), newMark(9, "B")))
}

func testFC105MultiSlotLeaseChecksEachSlot(t *testing.T, b *bench) {
	require.Equal(t, "written", b.tryWrite(t, slotKeys("big", 0, 1), newMark(5, "A")))
	require.Equal(t, "written", b.tryWrite(t, slotKeys("big", 2), newMark(6, "B")))
	require.Equal(t, "written", b.tryWrite(t, slotKeys("big", 1, 4), newMark(8, "D")))
	require.Equal(t, "stale", b.tryWrite(t, slotKeys("big", 0, 1), newMark(5, "A")), "one of its slots was given on")
	require.Equal(t, "written", b.tryWrite(t, slotKeys("big", 0), newMark(6, "C")), "a refusal leaves no mark")
	require.Equal(t, "written", b.tryWrite(t, slotKeys("big", 1, 4), newMark(8, "D")))
}
