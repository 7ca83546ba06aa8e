package chain_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/monitor/audit/chain"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
)

const retention = 24 * time.Hour

var (
	key   = chain.KeyOf("authority", epoch.ReceiptKey{1})
	start = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
)

// log is the two tables of a store.
type log struct {
	now   time.Time
	lines []store.AuditLine
	links []store.AuditLink
}

// written has three links, an hour apart, over the lines 2 4 6, 8 10 12, and 14 16 18.
func written() *log {
	l := &log{now: start}
	for range 3 {
		l.now = l.now.Add(time.Hour)
		l.write(key, l.now, l.now, l.now)
	}
	return l
}

func (l *log) write(k chain.Key, times ...time.Time) {
	var head store.AuditLink
	if len(l.links) > 0 {
		head = l.links[len(l.links)-1]
	}
	var fresh []store.AuditLine
	for i, at := range times {
		seq := head.Through + 2*int64(i+1)
		fresh = append(fresh, store.AuditLine{Seq: seq, At: at, Actor: "person:oncall-1", Action: "force-released", Reason: fmt.Sprint(seq)})
	}
	l.lines = append(l.lines, fresh...)
	l.links = append(l.links, k.Seal(head, fresh, chain.Times{Sealed: l.now, Lapsed: l.now.Add(-retention)}))
}

func (l *log) walk(keep time.Duration) *chain.Walk { return l.walkWith(key, keep) }

func (l *log) walkWith(key chain.Key, keep time.Duration) *chain.Walk {
	slices.SortFunc(l.lines, func(a, b store.AuditLine) int { return int(a.Seq - b.Seq) })
	lapsed := slices.MaxFunc([]time.Time{l.now.Add(-keep), key.Times(l.links[len(l.links)-1]).Lapsed}, time.Time.Compare)
	w := key.NewWalk(chain.Start(), lapsed)
	for _, link := range l.links {
		w.Check(link, func(after, through int64) (store.AuditLine, bool) {
			if i := slices.IndexFunc(l.lines, func(line store.AuditLine) bool { return after < line.Seq && line.Seq <= through }); i >= 0 {
				return l.lines[i], true
			}
			return store.AuditLine{}, false
		})
	}
	return w
}

func (l *log) problems() (out []string) {
	for _, p := range l.walk(retention).Found {
		out = append(out, fmt.Sprint(p.Kind, " ", p.Line))
	}
	return out
}

func TestEveryKindOfTamperingIsFound(t *testing.T) {
	t.Parallel()
	require.Empty(t, written().problems())
	require.EqualValues(t, 9, written().walk(retention).Lines)
	for name, c := range map[string]struct {
		tamper func(*log)
		want   []string
	}{
		"reason":            {func(l *log) { l.lines[4].Reason = "agreed" }, []string{"changed 10"}},
		"time":              {func(l *log) { l.lines[4].At = l.lines[4].At.Add(time.Microsecond) }, []string{"changed 10"}},
		"epoch":             {func(l *log) { l.lines[4].Epoch++ }, []string{"changed 10"}},
		"scope":             {func(l *log) { l.lines[4].Scope = "x" }, []string{"changed 10"}},
		"lease":             {func(l *log) { l.lines[4].Lease = "x" }, []string{"changed 10"}},
		"node":              {func(l *log) { l.lines[4].Node = "x" }, []string{"changed 10"}},
		"a border of texts": {func(l *log) { l.lines[4].Actor, l.lines[4].Action = "person:oncall-", "1force-released" }, []string{"changed 10"}},
		"swapped":           {func(l *log) { l.lines[1].Seq, l.lines[2].Seq = 6, 4 }, []string{"changed 4", "changed 6"}},
		"moved":             {func(l *log) { l.lines[1].Seq = 7 }, []string{"deleted 4", "inserted 7"}},
		"first deleted":     {func(l *log) { l.lines = l.lines[1:] }, []string{"deleted 2"}},
		"last deleted":      {func(l *log) { l.lines = l.lines[:8] }, []string{"deleted 18"}},
		"into a gap":        {func(l *log) { l.lines = append(l.lines, store.AuditLine{Seq: 9}) }, []string{"inserted 9"}},
		"before the first":  {func(l *log) { l.lines = append(l.lines, store.AuditLine{Seq: -1}) }, []string{"inserted -1"}},
		"backdated":         {func(l *log) { l.write(key, l.now, start) }, []string{"inserted 22"}},
		"a link deleted":    {func(l *log) { l.links, l.lines = slices.Delete(l.links, 1, 2), slices.Delete(l.lines, 3, 6) }, []string{"links-deleted 7"}},
		"the start deleted": {func(l *log) { l.links, l.lines = l.links[1:], l.lines[3:] }, []string{"links-deleted 1"}},
		"another key": {func(l *log) {
			l.links, l.lines = l.links[:2], l.lines[:6]
			l.write(chain.KeyOf("authority", epoch.ReceiptKey{2}), l.now)
		}, []string{"link-changed 13"}},
		"a link of another copy": {func(l *log) {
			other := &log{now: l.now, links: slices.Clone(l.links[:1])}
			other.write(key, l.now)
			l.links[1], l.lines = other.links[1], append(slices.Delete(l.lines, 3, 6), other.lines...)
		}, []string{"link-changed 9"}},
	} {
		l := written()
		c.tamper(l)
		require.Equal(t, c.want, l.problems(), name)
	}
}

func TestAnyChangedByteOfALinkIsFound(t *testing.T) {
	t.Parallel()
	changes := []func(*store.AuditLink){
		func(l *store.AuditLink) { l.Through++ }, func(l *store.AuditLink) { l.Newest-- }, func(l *store.AuditLink) { l.Hash[0]++ },
		func(l *store.AuditLink) { l.Body = nil },
	}
	for i := range written().links[1].Body {
		changes = append(changes, func(l *store.AuditLink) { l.Body[i]++ })
	}
	for _, change := range changes {
		l := written()
		change(&l.links[1])
		require.Equal(t, []string{"link-changed 7"}, l.problems())
	}
}

func TestALinkDoesNotInheritFromAForgedOne(t *testing.T) {
	t.Parallel()
	l := written()
	l.links[2].Newest = 0 // as if all lines so far were old
	l.write(key, l.now)
	l.links, l.lines = l.links[3:], l.lines[9:]
	require.Equal(t, []string{"links-deleted 1"}, l.problems())
}

func TestWhatHasLapsedMayBeMissing(t *testing.T) {
	t.Parallel()
	l := written()
	l.now = start.Add(retention + 150*time.Minute) // the first two links have lapsed
	l.write(key)
	l.lines = slices.Delete(l.lines, 4, 5)
	require.Empty(t, l.problems())
	l.links, l.lines = l.links[2:], l.lines[5:]
	require.Empty(t, l.problems())
	require.Zero(t, l.walk(400*retention).Problems, "the retention was raised")
	l.lines = l.lines[1:]
	require.Equal(t, []string{"deleted 14"}, l.problems())
}

func TestNeitherOldLinesNorAClockThatWasSetBackCountAsBackdating(t *testing.T) {
	t.Parallel()
	l := &log{now: start}
	l.write(key, slices.Repeat([]time.Time{start.Add(-time.Hour)}, chain.MaxLines)...) // from before an upgrade
	l.write(key, start.Add(-3*time.Hour), start)
	l.now = start.Add(-2 * time.Hour)
	l.write(key, l.now)
	w := l.walk(retention)
	require.Empty(t, w.Found)
	require.Equal(t, chain.Totals{Lines: chain.MaxLines + 3, Late: chain.MaxLines + 1, LateAt: start}, w.Totals)
}

func FuzzHead(f *testing.F) {
	f.Add(chain.HeadOf(written().links[0]).String())
	f.Fuzz(func(t *testing.T, text string) {
		if h, ok := chain.ParseHead(text); ok {
			again, _ := chain.ParseHead(h.String())
			require.Equal(t, h, again)
		}
	})
}

func TestKey_KeepsTheChainWholeThroughARotation(t *testing.T) {
	t.Parallel()
	rotated := chain.KeyOf("authority", epoch.ReceiptKey{2}, epoch.ReceiptKey{1})
	l := written()
	l.write(rotated, l.now)

	require.Empty(t, l.walkWith(rotated, retention).Found)
	require.EqualValues(t, 10, l.walkWith(rotated, retention).Lines)
	require.Equal(t, []string{"link-changed 19"}, l.problems(), "the new link has the new key")

	l.lines[0].Reason = "agreed"
	require.Len(t, l.walkWith(rotated, retention).Found, 1, "old lines are still checked")
}
