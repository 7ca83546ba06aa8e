package dashboard

import (
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/shared/scope"
)

type scopesData struct {
	Rows  []operator.ListedScope
	Pager pager
}

// readScopePattern returns the field q as a scope or a pattern. Any other text stands for the names that contain it.
func (r *request) readScopePattern() string {
	text := r.Value("q")
	_, err := scope.Parse(text)
	if err == nil || text == "" || strings.Contains(text, "*") {
		return text
	}
	return "*" + text + "*"
}

func (d *Dashboard) showScopesPage(r *request) (view, error) {
	if r.wantsExport() {
		return d.exportScopes(r)
	}
	found, err := d.Operator.Scopes(r.Context(), r.Person, r.readScopePattern(), r.storePageRequest())
	if err != nil {
		return view{}, err
	}
	return view{Template: "scopes", Nav: "scopes", Data: scopesData{Rows: found.Rows, Pager: newStorePager(r, found)}}, nil
}

// exportScopes returns the rows of all pages.
func (d *Dashboard) exportScopes(r *request) (view, error) {
	e := export{Name: "scopes", Columns: []string{"scope", "state", "holders", "waiting", "last_granted_at"}}
	next := page.Request{Limit: coordinator.MaxRows}
	for {
		found, err := d.Operator.Scopes(r.Context(), r.Person, r.readScopePattern(), next)
		if err != nil {
			return view{}, err
		}
		for _, s := range found.Rows {
			e.Rows = append(e.Rows, toScopeExportRow(s))
		}
		if found.Next == "" {
			return e.toView(r), nil
		}
		next.Token = found.Next
	}
}

func toScopeExportRow(s operator.ListedScope) []any {
	holders := []string{}
	for _, h := range s.Holders {
		holders = append(holders, h.String())
	}
	lastGranted := ""
	if !s.LastGranted.IsZero() {
		lastGranted = s.LastGranted.UTC().Format(time.RFC3339)
	}
	return []any{s.Scope.String(), string(s.State), holders, s.Waiting, lastGranted}
}
