package operator

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/access"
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
	State       DeviceState // every scope has the states of a device
	Holders     []lease.Holder
	Waiting     int
	LastGranted time.Time // zero: before the retention
}

// Scopes returns a page of the scopes that were ever granted and that the user reads, by name. pattern may
// be empty or a scope.
func (c *Coordinator) Scopes(ctx context.Context, p access.Person, pattern string, r page.Request) (none page.Of[ListedScope], _ error) {
	of, err := selectReadableScopes(p, pattern)
	if err != nil {
		return none, err
	}
	records, err := c.readScopePage(ctx, of, page.Named("scopes", pattern), r.Within(defaultScopeRows, coordinator.MaxRows))
	if err != nil {
		return none, err
	}
	found := page.Map(records, func(rec lease.Record) ListedScope { return ListedScope{Scope: rec.Scope, Waiting: rec.Queued} })
	err = c.addScopeStates(ctx, of, found.Rows)
	if err != nil {
		return none, fmt.Errorf("read the state of the scopes: %w", err)
	}
	return found, nil
}

// selectReadableScopes returns the scopes that the user reads, of a scope or a pattern. A pattern that begins
// with * needs no tenant.
func selectReadableScopes(p access.Person, pattern string) (store.Selection, error) {
	if strings.HasPrefix(pattern, "*") {
		err := cmp.Or(checkReadRole(p), input.CheckOptionalText("scope", pattern, 2*scope.MaxName))
		return Readable(p).And(pattern), err
	}
	of, _, err := parseScopeSelection(p, pattern, "")
	return of, err
}

func (c *Coordinator) readScopePage(ctx context.Context, of store.Selection, list page.List, r page.Request) (none page.Of[lease.Record], _ error) {
	nameOf := func(rec lease.Record) string { return rec.Scope.String() }
	pages, hasPages := c.cfg.Store.(store.ScopePages)
	if !hasPages {
		all, _, err := c.cfg.Store.FindScopes(ctx, of, "", noLimit)
		if err != nil {
			return none, err
		}
		return page.Slice(list, r, all, nameOf, strings.Compare)
	}
	after, err := page.After[string](list, r.Token)
	if err != nil {
		return none, err
	}
	if after == nil {
		after = new("")
	}
	rows, total, err := pages.ScopesAfter(ctx, of, *after, r.Limit+1)
	return page.Cut(list, rows, r.Limit, total, nameOf), err
}

// addScopeStates completes the rows. of selects at least their scopes.
func (c *Coordinator) addScopeStates(ctx context.Context, of store.Selection, rows []ListedScope) error {
	if len(rows) == 0 {
		return nil
	}
	var scopes []scope.Scope
	var names []string
	for _, row := range rows {
		scopes = append(scopes, row.Scope)
		names = append(names, row.Scope.String())
	}
	if len(rows) <= maxNamedScopes {
		of = store.Selection{names}
	}
	records, err := c.readDeviceRecords(ctx, of)
	if err != nil {
		return err
	}
	last, err := c.cfg.Store.LastLeases(ctx, scopes, 1)
	if err != nil {
		return err
	}
	facts := c.core.Facts(c.StoreNow())
	for i, s := range scopes {
		rows[i].State, _ = records.stateOf(facts, s)
		for _, l := range records.leases[s] {
			rows[i].Holders = append(rows[i].Holders, l.Holder)
		}
		if len(last[s]) > 0 {
			rows[i].LastGranted = last[s][0].AcquiredAt
		}
	}
	return nil
}
