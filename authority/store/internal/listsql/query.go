package listsql

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// Dialect is what the databases write differently. Its formats take a column or an expression as
// %s, and mark the place of an argument with a question mark.
type Dialect struct {
	Mark     func(n int) string          // names the nth argument, counted from 1
	Time     func(t time.Time) any       // a time as an argument
	NoTime   string                      // format: the column holds no time
	Texts    func(texts []string) any    // a list as the argument of In
	In       string                      // format: the column is in a list
	Pattern  func(pattern string) string // a pattern of scope.Match as the argument of Match
	Match    string                      // format: the column matches a pattern
	Like     string                      // format: the expression matches a pattern of LIKE in lower case, whatever the case of A to Z
	Unsorted string                      // format: the text column, in a form that no index serves
	HasTime  string                      // format: the column holds a time; empty if the planner infers that from a comparison
	First    string                      // format: the first number in a column with a list, or NULL

	// Member returns the expression for a member of the JSON in a column, or NULL.
	Member func(column string, path ...string) string

	// FewEnds says that few leases have ended since the AliveAfter of a filter, so the index of the ends finds them
	// fastest. It is for a planner that has no statistics; see CountEndsAfter.
	FewEnds bool
}

// Query is a statement with its arguments.
type Query struct {
	Text string
	Args []any
}

// List is the queries of one list, one for each of its parts, in order.
type List struct {
	parts []Query
	limit int
}

// Parts returns the queries without their limits.
func (l List) Parts() []Query { return l.parts }

// Read runs the parts of a list until it has as many rows as the filter wanted.
func Read[T any](l List, run func(Query) ([]T, error)) ([]T, error) {
	var out []T
	for _, q := range l.parts {
		if l.limit > 0 {
			if len(out) == l.limit {
				break
			}
			q.Text += fmt.Sprintf(` LIMIT %d`, l.limit-len(out))
		}
		rows, err := run(q)
		if err != nil {
			return nil, err
		}
		if out == nil {
			out = rows
		} else {
			out = append(out, rows...)
		}
	}
	return out, nil
}

// condition is a part of a WHERE clause. The zero condition is always true.
type condition struct {
	text string
	args []any
}

func sqlCondition(text string, args ...any) condition { return condition{text, args} }

func onlyIf(applies bool, c condition) condition {
	if !applies {
		return condition{}
	}
	return c
}

// equalIfSet compares a column with a field of a filter, unless that is empty.
func equalIfSet[T ~string](column string, value T) condition {
	return onlyIf(value != "", sqlCondition(column+` = ?`, string(value)))
}

func joinConditions(operator string, parts []condition) condition {
	var texts []string
	var args []any
	for _, c := range parts {
		texts, args = append(texts, c.text), append(args, c.args...)
	}
	return condition{`(` + strings.Join(texts, operator) + `)`, args}
}

func allOf(parts ...condition) condition {
	parts = slices.DeleteFunc(parts, func(c condition) bool { return c.text == "" })
	return onlyIf(len(parts) > 0, joinConditions(` AND `, parts))
}

func anyOf(parts ...condition) condition {
	if len(parts) == 0 {
		return sqlCondition(`false`)
	}
	return onlyIf(!slices.ContainsFunc(parts, func(c condition) bool { return c.text == "" }), joinConditions(` OR `, parts))
}

// notTrue is also true where c is NULL.
func notTrue(c condition) condition { return sqlCondition(`(`+c.text+`) IS NOT TRUE`, c.args...) }

// buildQuery puts a condition between two texts, and numbers the arguments.
func (d Dialect) buildQuery(head string, c condition, tail string) Query {
	if c.text != "" {
		head += ` WHERE ` + c.text
	}
	var text strings.Builder
	for i, piece := range strings.Split(head+tail, "?") {
		if i > 0 {
			text.WriteString(d.Mark(i))
		}
		text.WriteString(piece)
	}
	return Query{Text: text.String(), Args: c.args}
}

// buildCountQuery counts the rows of a table that satisfy a condition. It stops at most, unless that is 0.
func (d Dialect) buildCountQuery(table string, c condition, most int) Query {
	if most == 0 {
		return d.buildQuery(`SELECT count(*) FROM `+table, c, ``)
	}
	return d.buildQuery(`SELECT count(*) FROM (SELECT 1 FROM `+table, c, fmt.Sprintf(` LIMIT %d) counted`, most))
}

func (d Dialect) inList(column string, texts []string) condition {
	return sqlCondition(fmt.Sprintf(d.In, column), d.Texts(texts))
}

// matchesSelection holds where the column names a scope of the selection.
func (d Dialect) matchesSelection(column string, s store.Selection) condition {
	var groups []condition
	for _, patterns := range s {
		var matches []condition
		for _, p := range patterns {
			matches = append(matches, sqlCondition(fmt.Sprintf(d.Match, column), d.Pattern(p)))
		}
		groups = append(groups, anyOf(matches...))
	}
	return allOf(groups...)
}

// matchesHolder holds where two expressions are this holder. Some ids begin with their kind.
func matchesHolder(kind, id string, h lease.Holder) condition {
	return allOf(equalIfSet(kind, h.Kind), onlyIf(h.ID != "", sqlCondition(id+` IN (?, ?)`, h.ID, string(h.Kind)+":"+h.ID)))
}

// newOpenThenEndedList returns the list of what is open and then of what has ended, from a cursor on. Each
// function makes the query of its part, from a cursor in that part or from nil. Without ended the
// list has one part.
func newOpenThenEndedList(after *store.Cursor, limit int, ended bool, open, endedPart func(*store.Cursor) Query) List {
	l := List{limit: limit}
	if after == nil || !after.Ended {
		l.parts, after = append(l.parts, open(after)), nil
	}
	if ended {
		l.parts = append(l.parts, endedPart(after))
	}
	return l
}
