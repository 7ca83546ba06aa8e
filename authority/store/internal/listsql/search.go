package listsql

import (
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// searchedRow is what store.Search reads of a row, as SQL. A row that is no job has only texts.
type searchedRow struct {
	texts        []string
	isShared     condition
	isDelegation condition
}

// matchesText is store.Search.MatchesText.
func (d Dialect) matchesText(text string, columns ...string) condition {
	never := sqlCondition(`false`)
	return d.matchesSearch(text, searchedRow{texts: columns, isShared: never, isDelegation: never})
}

// matchesLease is store.Search.MatchesLease for the lease l.
func (d Dialect) matchesLease(text string) condition {
	// The id of a keep begins with its kind. See store.EncodeHolder.
	const isKeep = `l.holder_kind = 'person' AND l.purpose = 'work'`
	const holder = `CASE WHEN ` + isKeep + ` THEN l.holder_id ELSE l.holder_kind || ':' || l.holder_id END`
	keptBy := `CASE WHEN ` + isKeep + ` AND l.marks <> '' THEN ` + d.Member(`l.marks`, "kept-by") + ` END`
	// Most leases have marks and no operation, and LIKE is faster than parsing them.
	operation := `CASE WHEN l.marks LIKE '%"operation"%' THEN ` + d.Member(`l.marks`, "operation") + ` END`
	return d.matchesSearch(text, searchedRow{
		texts:        []string{`l.scope`, holder, `l.node`, `l.id`, `l.started_by`, `l.link`, keptBy, operation},
		isShared:     d.isSharedLease(),
		isDelegation: equalIfSet(`l.holder_kind`, lease.HolderDelegation),
	})
}

// matchesWaiter is store.Search.MatchesWaiter for the request w and the scope c.
func (d Dialect) matchesWaiter(text string) condition {
	kind := d.Member(`w.body`, "holder", "kind")
	holder := kind + ` || ':' || ` + d.Member(`w.body`, "holder", "id")
	by := d.Member(`w.body`, "origin", "by")
	link := d.Member(`w.body`, "origin", "link")
	return d.matchesSearch(text, searchedRow{
		texts:        []string{`c.name`, `w.node`, `w.id`, holder, by, link, d.Member(`w.body`, "operation")},
		isShared:     sqlCondition(d.Member(`w.body`, "options", "shared") + ` IS NOT NULL`), // false is left out
		isDelegation: equalIfSet(kind, lease.HolderDelegation),
	})
}

func (d Dialect) matchesSearch(text string, row searchedRow) condition {
	var terms []condition
	for _, term := range store.ParseSearch(text).Terms {
		var matches []condition
		for _, expression := range row.texts {
			matches = append(matches, d.matchesFolded(expression, term.Pattern))
		}
		terms = append(terms, allOf(onlyIf(term.OnlyDelegations, row.isDelegation), anyOf(matches...), onlyIf(term.OnlyShared, row.isShared)))
	}
	return onlyIf(len(terms) > 0, anyOf(terms...))
}

// matchesFolded holds where an expression, folded as by store.Fold, matches a folded pattern. The database folds A to Z.
// Of the other letters, only those of the pattern need to be folded.
func (d Dialect) matchesFolded(expression, pattern string) condition {
	var args []any
	for _, letter := range slices.Compact(slices.Sorted(slices.Values([]rune(pattern)))) {
		for _, other := range store.OtherCases(letter) {
			expression = `replace(` + expression + `, ?, ?)`
			args = append(args, string(other), string(letter))
		}
	}
	return sqlCondition(fmt.Sprintf(d.Like, expression), append(args, ToLikePattern(pattern))...)
}

// ToLikePattern converts a pattern of scope.Match to one of LIKE, with the backslash as its escape character.
func ToLikePattern(pattern string) string {
	return strings.NewReplacer(`\`, `\\`, "%", `\%`, "_", `\_`, "*", "%").Replace(pattern)
}
