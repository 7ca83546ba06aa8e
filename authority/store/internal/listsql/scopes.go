package listsql

import (
	"fmt"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Scopes returns the query for these columns of the first scopes by name that were ever granted,
// and the query for the number of all of them.
func (d Dialect) Scopes(columns string, of store.Selection, text string, limit int) (List, Query) {
	where := allOf(sqlCondition(`epoch > 0`), d.matchesSelection(`name`, of), d.matchesText(text, `name`))
	rows := d.buildQuery(`SELECT `+columns+` FROM scope`, where, ` ORDER BY `+fmt.Sprintf(d.Unsorted, `name`))
	return List{parts: []Query{rows}, limit: limit}, d.buildQuery(`SELECT count(*) FROM scope`, where, ``)
}

// Ordinals returns the query for one page of the scopes that have an ordinal.
func (d Dialect) Ordinals(columns string, of store.Selection, after scope.ID, limit int) List {
	hasOrdinal := anyOf(sqlCondition(`ordinal <> 0`), sqlCondition(`lowering LIKE '%"started"%'`))
	where := allOf(hasOrdinal, sqlCondition(`id > ?`, after[:]), d.matchesSelection(`name`, of))
	return List{parts: []Query{d.buildQuery(`SELECT `+columns+` FROM scope`, where, ` ORDER BY id`)}, limit: limit}
}

// ScopesAfter is Scopes without a text, for the page that follows a name.
func (d Dialect) ScopesAfter(columns string, of store.Selection, after string, limit int) (List, Query) {
	name := fmt.Sprintf(d.Unsorted, `name`)
	all := allOf(sqlCondition(`epoch > 0`), d.matchesSelection(`name`, of))
	rows := d.buildQuery(`SELECT `+columns+` FROM scope`, allOf(all, sqlCondition(name+` > ?`, after)), ` ORDER BY `+name)
	return List{parts: []Query{rows}, limit: limit}, d.buildQuery(`SELECT count(*) FROM scope`, all, ``)
}

// ScopeNames returns the query for rows of a name, and whether it follows after. The names that follow come
// first. The others fill the rows up to limit, so that one scan also counts the list.
func (d Dialect) ScopeNames(of store.Selection, text, after string, limit int) List {
	name := fmt.Sprintf(d.Unsorted, `name`)
	where := allOf(sqlCondition(`epoch > 0`), d.matchesSelection(`name`, of), d.matchesText(text, `name`))
	rows := d.buildQuery(`SELECT name, `+name+` > ? AS follows FROM scope`, where, ` ORDER BY follows DESC, `+name)
	rows.Args = append([]any{after}, rows.Args...)
	return List{parts: []Query{rows}, limit: limit}
}
