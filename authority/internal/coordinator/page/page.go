package page

import "slices"

// Request selects one page of a list.
type Request struct {
	Token string // Next of the page before; empty: the first page
	Limit int    // rows of the page; each list says what 0 stands for
	Count Count
}

// Within returns r with usual in place of a limit of 0 or less, and with a limit of at most most.
func (r Request) Within(usual, most int) Request {
	if r.Limit <= 0 {
		r.Limit = usual
	}
	r.Limit = min(r.Limit, most)
	return r
}

// Of is one page of a list.
type Of[T any] struct {
	Rows  []T
	Next  string // token of the next page; empty: this is the last one
	Total int    // rows of the whole list, on all pages

	// MoreThanTotal is true if CountBriefly has stopped before the end of the list.
	MoreThanTotal bool
	// IsPartial is true if a search has stopped before the page was full. Next continues it, and Total counts only Rows.
	IsPartial bool
}

// Map returns the same page with each row converted by f.
func (p Of[T]) Map[U any](f func(T) U) Of[U] {
	out := Of[U]{Rows: make([]U, len(p.Rows)), Next: p.Next, Total: p.Total, MoreThanTotal: p.MoreThanTotal, IsPartial: p.IsPartial}
	for i, row := range p.Rows {
		out.Rows[i] = f(row)
	}
	return out
}

// FromRows makes a page from rows that a store has read. Ask the store for limit+1 rows: the last one
// only shows that there is a next page. A limit of 0 or less keeps all rows.
func FromRows[T, K any](l List, rows []T, limit, total int, key func(T) K) Of[T] {
	if limit <= 0 || len(rows) <= limit {
		return Of[T]{Rows: rows, Total: total}
	}
	return Of[T]{Rows: rows[:limit], Next: l.Token(key(rows[limit-1])), Total: total}
}

// Slice makes a page from all rows of a list, which it sorts in place by their keys. No two rows
// may have equal keys. A limit of 0 or less returns all rows after the token.
func Slice[T, K any](l List, r Request, rows []T, key func(T) K, compare func(a, b K) int) (Of[T], error) {
	after, err := l.After[K](r.Token)
	if err != nil {
		return Of[T]{}, err
	}
	slices.SortFunc(rows, func(a, b T) int { return compare(key(a), key(b)) })
	start := 0
	if after != nil {
		var stayed bool
		start, stayed = slices.BinarySearchFunc(rows, *after, func(row T, k K) int { return compare(key(row), k) })
		if stayed {
			start++
		}
	}
	total := len(rows)
	if r.Count == CountNone {
		total = 0
	}
	return FromRows(l, rows[start:], r.Limit, total, key), nil
}
