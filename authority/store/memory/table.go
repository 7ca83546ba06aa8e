package memory

import "slices"

// table holds rows by their key. A stored row never changes, so that snapshots can share it.
type table[K comparable, V any] struct {
	rows     map[K]*V
	key      func(*V) K
	order    func(a, b *V) int // by key
	cloneRow func(V) V         // copies what a row points to
	indexes  []interface{ replaceRow(old, row *V) }
}

func newTable[K comparable, V any](key func(*V) K, compare func(a, b K) int, cloneRow func(V) V) *table[K, V] {
	order := func(a, b *V) int { return compare(key(a), key(b)) }
	return &table[K, V]{rows: map[K]*V{}, key: key, order: order, cloneRow: cloneRow}
}

// get returns a copy of a row, or the zero value.
func (t *table[K, V]) get(k K) (v V, ok bool) {
	if row := t.rows[k]; row != nil {
		return t.cloneRow(*row), true
	}
	return v, false
}

// put stores a copy of v.
func (t *table[K, V]) put(v V) {
	v = t.cloneRow(v)
	t.storeAndIndex(&v)
}

func (t *table[K, V]) storeAndIndex(row *V) {
	k := t.key(row)
	for _, ix := range t.indexes {
		ix.replaceRow(t.rows[k], row)
	}
	t.rows[k] = row
}

func (t *table[K, V]) delete(row *V) {
	for _, ix := range t.indexes {
		ix.replaceRow(row, nil)
	}
	delete(t.rows, t.key(row))
}

// scan reads the whole table, and returns the rows that match, ordered by key.
func (t *table[K, V]) scan(match func(*V) bool) []*V {
	var out []*V
	for _, row := range t.rows {
		if match(row) {
			out = append(out, row)
		}
	}
	slices.SortFunc(out, t.order)
	return out
}

// lookup returns the rows of those keys that have one.
func (t *table[K, V]) lookup(keys []K) []*V {
	var out []*V
	for _, k := range keys {
		if row := t.rows[k]; row != nil {
			out = append(out, row)
		}
	}
	return t.sortDistinct(out)
}

// sortDistinct orders rows by key and drops duplicates, in place.
func (t *table[K, V]) sortDistinct(rows []*V) []*V {
	slices.SortFunc(rows, t.order)
	return slices.Compact(rows)
}

// cloneRows returns rows in a form that may leave the store.
func (t *table[K, V]) cloneRows(rows []*V) []V {
	out := slices.Grow([]V(nil), len(rows))
	for _, row := range rows {
		out = append(out, t.cloneRow(*row))
	}
	return out
}

// prune deletes at most limit rows that match.
func (t *table[K, V]) prune(limit int, match func(*V) bool) {
	for _, row := range firstN(t.scan(match), limit) {
		t.delete(row)
	}
}

// addAllFrom adds all rows of another table.
func (t *table[K, V]) addAllFrom(from *table[K, V]) {
	for _, row := range from.rows {
		t.storeAndIndex(row)
	}
}

func filterRows[V any](rows []*V, match func(*V) bool) []*V {
	var out []*V
	for _, row := range rows {
		if match(row) {
			out = append(out, row)
		}
	}
	return out
}

func matchAll[V any](*V) bool { return true }

func firstN[V any](rows []V, n int) []V { return rows[:min(len(rows), n)] }

// applyLimit is first for the limit of a filter, where 0 means none.
func applyLimit[V any](rows []V, limit int) []V {
	if limit <= 0 {
		return rows
	}
	return firstN(rows, limit)
}

func reversed[V any](rows []V) []V {
	rows = slices.Clone(rows)
	slices.Reverse(rows)
	return rows
}

// matchesField reports whether a field of a filter admits a value. A zero field admits all.
func matchesField[T comparable](field, value T) bool {
	var zero T
	return field == zero || field == value
}

func mapSlice[V, T any](rows []V, f func(V) T) []T {
	out := make([]T, len(rows))
	for i, row := range rows {
		out[i] = f(row)
	}
	return out
}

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
			ix.of[g] = removeSorted(ix.of[g], old, ix.order)
			if len(ix.of[g]) == 0 {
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
