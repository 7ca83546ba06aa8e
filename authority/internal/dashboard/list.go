package dashboard

import (
	"cmp"
	"html/template"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/store"
)

// pageRows is how many rows of a list one page has.
const pageRows = 40

// pager says which rows of a list a page has, and leads to the others.
type pager struct {
	From, To, Total int // From is 0 if it is not known
	Previous, Next  template.URL
	MoreThanTotal   bool // the count has stopped early
}

// IsWholeList reports whether the page has all rows.
func (p pager) IsWholeList() bool { return p.To == p.Total && !p.MoreThanTotal }

// paginateRows returns the rows of this page, of a list that is in memory.
func (r *request) paginateRows[T any](rows []T) ([]T, pager) {
	from, _ := strconv.Atoi(r.Value("after")) // anything else is the first page
	from = max(min(from, (len(rows)-1)/pageRows*pageRows), 0)
	to := min(from+pageRows, len(rows))
	p := pager{From: from + 1, To: to, Total: len(rows)}
	if from > 0 {
		p.Previous = r.With("after", max(from-pageRows, 0))
	}
	if to < len(rows) {
		p.Next = r.With("after", to)
	}
	return rows[from:to], p
}

// storePageRequest returns the request for this page of a list that the store has.
func (r *request) storePageRequest() page.Request {
	return page.Request{Token: r.Value("after"), Limit: pageRows, Count: page.CountBriefly}
}

func (r *request) newStorePager[T any](of page.Of[T]) pager {
	p := pager{To: len(of.Rows), Total: of.Total, MoreThanTotal: of.MoreThanTotal}
	if r.Value("after") == "" {
		p.From = 1
	} else {
		p.Previous = r.With("after", "")
	}
	if of.Next != "" {
		p.Next = r.With("after", of.Next)
	}
	return p
}

// search is what a user has typed into a search field.
type search struct {
	store.Search
	text string
}

func newSearch(text string) (search, error) {
	if err := input.CheckOptionalText("q", text, store.MaxSearch); err != nil {
		return search{}, err
	}
	return search{Search: store.ParseSearch(text), text: text}, nil
}

func (r *request) parseSearch() (search, error) { return newSearch(r.Value("q")) }

// searchForm is the form of a list that has a search and no other filter.
type searchForm struct {
	Label, Action string
	Typed         verbatim
}

// SearchForm returns the form for this page.
func (r *request) SearchForm(label string) searchForm {
	return searchForm{label, r.URL.Path, r.Typed("q")}
}

func (s search) matchesAny(texts ...string) bool { return s.MatchesText(texts...) }

// filterSelect is a select of a filter. Its first option selects everything.
type filterSelect struct {
	Label, Name string
	Options     []string
	Chosen      string
}

// formatLabel returns the word for an option or a state. Values with older words stay, because links have them.
func formatLabel(value string) string {
	return cmp.Or(map[string]string{"people": "operators", "somebody": "with waiters", "shaky": "unstable", "well": "healthy", "owned": "held"}[value], value)
}

func (r *request) newFilterSelect[T ~string](label, name string, options ...T) filterSelect {
	c := filterSelect{Label: label, Name: name, Chosen: string(options[0])}
	for _, o := range options {
		c.Options = append(c.Options, string(o))
	}
	c.Chosen = cmp.Or(r.readFilter(name, c.Options), c.Chosen)
	return c
}

// readFilter returns a parameter if it is one of the options, or else "". An unknown value sets r.filterErr.
func (r *request) readFilter(name string, options []string) string {
	if err := input.CheckFilter(name, r.Value(name), options); err != nil {
		r.filterErr = err
		return ""
	}
	return r.Value(name)
}

func (c filterSelect) selectsAll() bool { return c.Chosen == c.Options[0] }

func (c filterSelect) matchesFilter(value string) bool { return c.selectsAll() || c.Chosen == value }

// filterRows returns the rows that match, in a new slice.
func filterRows[T any](rows []T, match func(T) bool) (out []T) {
	for _, row := range rows {
		if match(row) {
			out = append(out, row)
		}
	}
	return out
}

func firstN[T any](rows []T, n int) []T { return rows[:min(len(rows), n)] }

// sortByRequestedColumn sorts rows in place by the column that the request names. Without one they
// keep their order.
func (r *request) sortByRequestedColumn[T any](rows []T, columns map[string]func(a, b T) int) {
	names := append(slices.Sorted(maps.Keys(columns)), "state") // the order that the rows have
	if compare := columns[r.readFilter("sort", names)]; compare != nil {
		slices.SortStableFunc(rows, compare)
	}
}

// column is the head of a column by which a list can be sorted.
type column struct {
	Label, Class string
	Order        string // for aria-sort; empty: the list is sorted by another column
	Link         template.URL
}

// Column returns a head. Texts ascend; numbers and the state have the highest first.
func (r *request) Column(key, label, class string) column {
	c := column{Label: label, Class: class, Link: r.With("sort", key)}
	if sorted := r.Value("sort"); sorted == key || sorted == "" && key == "state" {
		c.Order = "ascending"
		if key == "state" || strings.Contains(class, "n") {
			c.Order = "descending"
		}
	}
	return c
}
