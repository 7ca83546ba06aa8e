package memo_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/model/memo"
)

// tally counts words. It changes a map, a slice and the targets of pointers in place, through a closure.
type tally struct {
	counts map[string]*int
	sorted []string
	self   any
	add    func(string)
}

func newTally() *tally {
	t := &tally{counts: map[string]*int{}, sorted: make([]string, 0, 8)}
	t.self = t
	t.add = func(word string) {
		if t.counts[word] == nil {
			t.counts[word] = new(0)
		}
		*t.counts[word]++
		t.sorted = append(t.sorted, word)
		slices.Sort(t.sorted)
	}
	return t
}

func (t *tally) Apply(word string) int {
	t.add(word)
	return *t.counts[word]
}

func (t *tally) View() string { return fmt.Sprint(len(t.counts), t.sorted) }

func applyWords(s *memo.State[string, int, string], words ...string) *memo.State[string, int, string] {
	for _, w := range words {
		s, _ = s.Apply(w)
	}
	return s
}

func TestAStateContinuesAfterOthersHaveRun(t *testing.T) {
	t.Parallel()
	s := applyWords(memo.Start(newTally()), "b")
	require.Equal(t, "3 [a b b c]", applyWords(s, "a", "b", "c").View)
	next, count := s.Apply("b")
	require.Equal(t, 2, count)
	require.Equal(t, "1 [b b]", next.View)
}

func TestEqualContentsAreOneState(t *testing.T) {
	t.Parallel()
	s := memo.Start(newTally())
	require.Same(t, applyWords(s, "a", "b", "c"), applyWords(s, "c", "b", "a"))
	require.Equal(t, 6, s.Known())
}

func TestEveryDifferenceChangesTheFingerprint(t *testing.T) {
	t.Parallel()
	type value struct {
		flag  bool
		texts [2]string
		p, q  *int
		list  []int
		table map[int]int
		boxed any
	}
	values := func() []value {
		shared := new(0)
		return []value{
			{}, {flag: true}, {texts: [2]string{"a", ""}}, {texts: [2]string{"", "a"}},
			{p: new(0)}, {p: new(1)}, {q: new(0)}, {p: new(0), q: new(0)}, {p: shared, q: shared},
			{list: []int{0}}, {list: []int{0, 1}}, {list: []int{1, 0}},
			{table: map[int]int{0: 0}}, {table: map[int]int{0: 1}}, {table: map[int]int{1: 0}},
			{boxed: 0}, {boxed: 1}, {boxed: uint(0)},
		}
	}
	intern, distinct := memo.Interner[value](), map[*value]bool{}
	for range 2 {
		for _, v := range values() {
			distinct[intern(v)] = true
		}
		require.Len(t, distinct, len(values()))
	}
}
