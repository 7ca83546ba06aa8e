package patternindex

import (
	"iter"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/scope"
)

// Index files each pattern under its rarest literal part. Only a text that contains this part can match.
// An Index never changes, and is safe for concurrent use.
type Index struct {
	patterns []string
	prefixes partTable // parts before the first *
	later    partTable // parts after a *
}

// partTable has the positions of the patterns that are filed under each part.
type partTable struct {
	positions map[string][]int
	lengths   []int // of its parts, each once
}

// New indexes patterns for scope.Match.
func New(patterns []string) *Index {
	x := &Index{patterns: slices.Clone(patterns)}
	uses := map[string]int{}
	for _, pattern := range patterns {
		for part := range strings.SplitSeq(pattern, "*") {
			uses[part]++
		}
	}
	for position, pattern := range patterns {
		parts := strings.Split(pattern, "*")
		rarest := findRarestPart(parts, uses)
		if rarest == 0 {
			x.prefixes.addPart(parts[0], position)
		} else {
			x.later.addPart(parts[rarest], position)
		}
	}
	return x
}

// NewFunc indexes the pattern of each entry.
func NewFunc[T any](entries []T, patternOf func(T) string) *Index {
	patterns := make([]string, len(entries))
	for i, entry := range entries {
		patterns[i] = patternOf(entry)
	}
	return New(patterns)
}

// findRarestPart prefers the prefix, which is the cheapest to look up. It returns an empty part only if all are empty.
func findRarestPart(parts []string, uses map[string]int) (rarest int) {
	for i, part := range parts {
		isRarer := parts[rarest] == "" || uses[part] < uses[parts[rarest]]
		if part != "" && isRarer {
			rarest = i
		}
	}
	return rarest
}

func (t *partTable) addPart(part string, position int) {
	if t.positions == nil {
		t.positions = map[string][]int{}
	}
	t.positions[part] = append(t.positions[part], position)
	if !slices.Contains(t.lengths, len(part)) {
		t.lengths = append(t.lengths, len(part))
	}
}

// Find returns the positions of the patterns that match text, in ascending order.
func (x *Index) Find(text string) []int {
	var found []int
	for position := range x.listCandidates(text) {
		if scope.Match(x.patterns[position], text) {
			found = append(found, position)
		}
	}
	slices.Sort(found)
	return slices.Compact(found)
}

// Matches reports whether any pattern matches text.
func (x *Index) Matches(text string) bool {
	for position := range x.listCandidates(text) {
		if scope.Match(x.patterns[position], text) {
			return true
		}
	}
	return false
}

// listCandidates yields the positions of the patterns whose part is in text. They have no order, and can repeat.
func (x *Index) listCandidates(text string) iter.Seq[int] {
	return func(yield func(int) bool) {
		wantsMore := x.prefixes.yieldPrefixesOf(text, yield)
		for start := 0; wantsMore && start < len(text); start++ {
			wantsMore = x.later.yieldPrefixesOf(text[start:], yield)
		}
	}
}

// yieldPrefixesOf yields the positions under each part that text begins with. It returns false once yield does.
func (t *partTable) yieldPrefixesOf(text string, yield func(int) bool) bool {
	for _, length := range t.lengths {
		if length > len(text) {
			continue
		}
		for _, position := range t.positions[text[:length]] {
			if !yield(position) {
				return false
			}
		}
	}
	return true
}
