package memory

import "slices"

// list is a partial index: the rows of a table that meet a condition, in order. The order must
// tell any two rows apart.
type list[V any] struct {
	rows  []*V
	has   func(*V) bool
	order func(a, b *V) int
}

func newList[K comparable, V any](t *table[K, V], has func(*V) bool, order func(a, b *V) int) *list[V] {
	l := &list[V]{has: has, order: order}
	t.indexes = append(t.indexes, l)
	return l
}

func (l *list[V]) replace(old, row *V) {
	if old != nil && l.has(old) {
		l.rows = remove(l.rows, old, l.order)
	}
	if row != nil && l.has(row) {
		l.rows = insert(l.rows, row, l.order)
	}
}

// index is a list for each group of rows. A row may be in any number of groups.
type index[G comparable, V any] struct {
	of     map[G][]*V
	groups func(*V) []G
	order  func(a, b *V) int
}

func newIndex[K, G comparable, V any](t *table[K, V], order func(a, b *V) int, groups func(*V) []G) *index[G, V] {
	ix := &index[G, V]{of: map[G][]*V{}, groups: groups, order: order}
	t.indexes = append(t.indexes, ix)
	return ix
}

func (ix *index[G, V]) replace(old, row *V) {
	if old != nil {
		for _, g := range ix.groups(old) {
			if ix.of[g] = remove(ix.of[g], old, ix.order); len(ix.of[g]) == 0 {
				delete(ix.of, g)
			}
		}
	}
	if row != nil {
		for _, g := range ix.groups(row) {
			ix.of[g] = insert(ix.of[g], row, ix.order)
		}
	}
}

// when returns one group, or none.
func when[G any](member bool, group G) []G {
	if !member {
		return nil
	}
	return []G{group}
}

func insert[V any](rows []*V, row *V, order func(a, b *V) int) []*V {
	at, _ := slices.BinarySearchFunc(rows, row, order)
	return slices.Insert(rows, at, row)
}

func remove[V any](rows []*V, row *V, order func(a, b *V) int) []*V {
	at, _ := slices.BinarySearchFunc(rows, row, order)
	return slices.Delete(rows, at, at+1)
}
