package memory

import "slices"

// partialIndex holds the rows of a table that meet a condition, in order. The order must
// tell any two rows apart.
type partialIndex[V any] struct {
	rows  []*V
	has   func(*V) bool
	order func(a, b *V) int
}

func newPartialIndex[K comparable, V any](t *table[K, V], has func(*V) bool, order func(a, b *V) int) *partialIndex[V] {
	l := &partialIndex[V]{has: has, order: order}
	t.indexes = append(t.indexes, l)
	return l
}

func (l *partialIndex[V]) replaceRow(old, row *V) {
	if old != nil && l.has(old) {
		l.rows = removeSorted(l.rows, old, l.order)
	}
	if row != nil && l.has(row) {
		l.rows = insertSorted(l.rows, row, l.order)
	}
}

// groupIndex is a list for each group of rows. A row may be in any number of groups.
type groupIndex[G comparable, V any] struct {
	of     map[G][]*V
	groups func(*V) []G
	order  func(a, b *V) int
}

func newGroupIndex[K, G comparable, V any](t *table[K, V], order func(a, b *V) int, groups func(*V) []G) *groupIndex[G, V] {
	ix := &groupIndex[G, V]{of: map[G][]*V{}, groups: groups, order: order}
	t.indexes = append(t.indexes, ix)
	return ix
}

func (ix *groupIndex[G, V]) replaceRow(old, row *V) {
	if old != nil {
		for _, g := range ix.groups(old) {
			if ix.of[g] = removeSorted(ix.of[g], old, ix.order); len(ix.of[g]) == 0 {
				delete(ix.of, g)
			}
		}
	}
	if row != nil {
		for _, g := range ix.groups(row) {
			ix.of[g] = insertSorted(ix.of[g], row, ix.order)
		}
	}
}

// groupIf returns one group, or none.
func groupIf[G any](member bool, group G) []G {
	if !member {
		return nil
	}
	return []G{group}
}

func insertSorted[V any](rows []*V, row *V, order func(a, b *V) int) []*V {
	at, _ := slices.BinarySearchFunc(rows, row, order)
	return slices.Insert(rows, at, row)
}

func removeSorted[V any](rows []*V, row *V, order func(a, b *V) int) []*V {
	at, _ := slices.BinarySearchFunc(rows, row, order)
	return slices.Delete(rows, at, at+1)
}
