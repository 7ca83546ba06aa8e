package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

const (
	defaultScopeRows = 1000
	// maxNamedScopes is the largest page whose states are read by the names of its scopes, and not by its pattern.
	maxNamedScopes = 100
)

// ListedScope is a row of the list of scopes.
type ListedScope struct {
	Scope       scope.Scope
	State       ScopeStatus
	OtherStates []ScopeStatus // what else closes it, and "silent" if the node of a holder is
	Holders     []lease.Holder
	IsShared    bool             // it is held in shared mode
	Keeps       []*lease.Summary // of those holders that are keeps
	Waiting     int
	LastGranted time.Time // zero: before the retention
	LastWork
}

// Scopes returns a page of the scopes that were ever granted and that the user reads, by name. pattern may
// be empty or a scope.
func (c *Coordinator) Scopes(ctx context.Context, p access.Operator, pattern string, r page.Request) (none page.Of[ListedScope], _ error) {
	of, err := selectReadableScopes(p, pattern)
	if err != nil {
		return none, err
	}
	names, err := c.readScopePage(ctx, of, page.Named("scopes", pattern), r.Within(defaultScopeRows, coordinator.MaxRows))
	if err != nil {
		return none, err
	}
	rows, err := c.describeScopes(ctx, ViewOf(p), of, names.Rows)
	return page.Of[ListedScope]{Rows: rows, Next: names.Next, Total: names.Total, MoreThanTotal: names.MoreThanTotal}, err
}

// ScopeExport reads all rows of the list of scopes. No index has the scopes by name, so it sorts their names
// once and keeps them. It holds no transaction between two calls.
type ScopeExport struct {
	c     *Coordinator
	view  View
	of    store.Selection
	names []string // that Next has not returned yet
}

// NewScopeExport reads the names of the scopes that Coordinator.Scopes lists for a pattern.
func (c *Coordinator) NewScopeExport(ctx context.Context, p access.Operator, pattern string) (*ScopeExport, error) {
	of, err := selectReadableScopes(p, pattern)
	if err != nil {
		return nil, err
	}
	names, _, err := c.cfg.Store.ScopeNames(ctx, of, "", "", noLimit)
	return &ScopeExport{c: c, view: ViewOf(p), of: of, names: names}, err
}

// Next returns the next rows in their present state, or none at the end.
func (e *ScopeExport) Next(ctx context.Context) ([]ListedScope, error) {
	names := e.names[:min(len(e.names), coordinator.MaxRows)]
	e.names = e.names[len(names):]
	return e.c.describeScopes(ctx, e.view, e.of, names)
}

// selectReadableScopes returns the scopes that the user reads, of a scope or a pattern. A pattern that begins
// with * needs no tenant.
func selectReadableScopes(p access.Operator, pattern string) (store.Selection, error) {
	if strings.HasPrefix(pattern, "*") {
		err := cmp.Or(checkReadRole(p), input.CheckOptionalText("scope", pattern, 2*scope.MaxName))
		return Readable(p).And(pattern), err
	}
	of, _, err := parseScopeSelection(p, pattern, "")
	return of, err
}

// readScopePage returns a page of names. It scans the table once, and once more for an exact total.
func (c *Coordinator) readScopePage(ctx context.Context, of store.Selection, list page.List, r page.Request) (none page.Of[string], _ error) {
	after, err := list.After[string](r.Token)
	if err != nil {
		return none, err
	}
	if after == nil {
		after = new("")
	}
	names, total, err := c.readScopeNames(ctx, of, *after, r)
	if err != nil {
		return none, err
	}
	found := page.FromRows(list, names, r.Limit, 0, func(name string) string { return name })
	return page.WithTotal(ctx, found, r, func(context.Context, int) (int, error) { return total, nil })
}

// readScopeNames returns more names than the page has, if there are more. It counts as far as r asks.
func (c *Coordinator) readScopeNames(ctx context.Context, of store.Selection, after string, r page.Request) (names []string, total int, err error) {
	switch r.Count {
	case page.CountNone:
		return c.cfg.Store.ScopeNames(ctx, of, "", after, r.Limit+1)
	case page.CountBriefly:
		return c.cfg.Store.ScopeNames(ctx, of, "", after, max(r.Limit, page.MaxBriefTotal)+1)
	}
	records, total, err := c.cfg.Store.ScopesAfter(ctx, of, after, r.Limit+1)
	for _, rec := range records {
		names = append(names, rec.Scope.String())
	}
	return names, total, err
}

func parseStoredScopes(names []string) ([]scope.Scope, error) {
	scopes := make([]scope.Scope, len(names))
	for i, name := range names {
		s, err := scope.Parse(name)
		if err != nil {
			return nil, fmt.Errorf("read a stored scope: %w", err)
		}
		scopes[i] = s
	}
	return scopes, nil
}

// describeScopes returns the rows of the scopes with these names. of selects at least them.
func (c *Coordinator) describeScopes(ctx context.Context, view View, of store.Selection, names []string) ([]ListedScope, error) {
	scopes, err := parseStoredScopes(names)
	if err != nil || len(scopes) == 0 {
		return nil, err
	}
	if len(names) <= maxNamedScopes {
		of = store.Selection{names}
	}
	set, errSet := c.readScopes(ctx, scopeQuery{scopes: scopes, of: of, maxWaiters: coordinator.MaxRows})
	last, errLast := c.cfg.Store.LastLeases(ctx, scopes, 1)
	if err := errors.Join(errSet, errLast); err != nil {
		return nil, fmt.Errorf("read the state of the scopes: %w", err)
	}
	work, err := c.loadLastWork(ctx, view, set.Rows.Scopes...)
	if err != nil {
		return nil, err
	}
	c.addResetsUnderLeases(ctx, set)
	rows := make([]ListedScope, len(scopes))
	for i, s := range scopes {
		rows[i] = toListedScope(set.Of(s))
		rows[i].LastWork = work[s]
		if len(last[s]) > 0 {
			rows[i].LastGranted = last[s][0].AcquiredAt
		}
	}
	return rows, nil
}

func toListedScope(f ScopeFacts) ListedScope {
	row := ListedScope{Scope: f.Record.Scope, Waiting: f.Record.Queued, IsShared: f.IsShared()}
	row.State, _ = f.DeriveStatus()
	row.OtherStates = f.ListOtherStatuses(row.State)
	for _, l := range f.Held {
		row.Holders = append(row.Holders, l.Holder)
		if l.IsKeep() {
			row.Keeps = append(row.Keeps, f.Rules.Summarize(l, lease.Session{}))
		}
	}
	return row
}

// ScopeQuery selects scopes that were ever granted.
type ScopeQuery struct {
	Pattern string // for scope.Match; empty: any
	Text    string // a part of the name, in any case; empty: any
	Limit   int
}

// Found is the first scopes by name, and the number of all.
type Found struct {
	Records []lease.Record
	Total   int
}

// FindScopes searches the scopes that a user reads.
func (c *Coordinator) FindScopes(ctx context.Context, p access.Operator, q ScopeQuery) (found Found, err error) {
	of, err := q.toSelection(p)
	if err != nil {
		return found, err
	}
	found.Records, found.Total, err = c.cfg.Store.FindScopes(ctx, of, q.Text, q.Limit)
	c.closeIdleRecords(found.Records)
	return found, err
}

// FindScopesBriefly is FindScopes with one scan of the table. Its total stops one above page.MaxBriefTotal.
func (c *Coordinator) FindScopesBriefly(ctx context.Context, p access.Operator, q ScopeQuery) (found Found, err error) {
	of, err := q.toSelection(p)
	if err != nil {
		return found, err
	}
	names, total, err := c.cfg.Store.ScopeNames(ctx, of, q.Text, "", page.MaxBriefTotal+1)
	if err != nil {
		return found, err
	}
	scopes, err := parseStoredScopes(names[:min(len(names), q.Limit)])
	if err != nil {
		return found, err
	}
	records, err := c.cfg.Store.RecordsOf(ctx, scopes)
	slices.SortFunc(records, func(a, b lease.Record) int { return slices.Index(scopes, a.Scope) - slices.Index(scopes, b.Scope) })
	c.closeIdleRecords(records)
	return Found{Records: records, Total: total}, err
}

func (q ScopeQuery) toSelection(p access.Operator) (store.Selection, error) {
	err := cmp.Or(checkReadRole(p), input.CheckOptionalText("q", q.Pattern+q.Text, 2*scope.MaxName))
	return Readable(p).And(cmp.Or(q.Pattern, "*")), err
}

// closeIdleRecords replaces each record that its next transaction would close by the closed one.
func (c *Coordinator) closeIdleRecords(records []lease.Record) {
	for _, closed := range c.core.SelectIdleClosed(records) {
		at := slices.IndexFunc(records, func(r lease.Record) bool { return r.Scope == closed.Scope })
		records[at] = closed
	}
}
