package proxy

import (
	"errors"
	"fmt"

	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/http1"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Table has the providers of one configuration. It never changes, and needs no Close: its idle connections expire.
type Table struct {
	providers    []Provider
	byName       map[string]*upstream
	byOrigin     map[origin][]*upstream
	byServerPath map[serverPath][]*upstream
}

// NewTable checks the providers, and returns a table for Config.FindTable.
func (p *Proxy) NewTable(providers []Provider) (*Table, error) {
	t := &Table{providers: providers, byName: map[string]*upstream{}}
	client := &http1.Client{Clock: p.cfg.Clock}
	var errs []error
	for i, provider := range providers {
		if err := provider.Validate(); err != nil {
			errs = append(errs, fmt.Errorf("providers[%d].%w", i, err))
			continue
		}
		if t.byName[provider.Name] != nil {
			errs = append(errs, fmt.Errorf("providers[%d].name %q: is given twice", i, provider.Name))
		}
		t.byName[provider.Name] = newUpstream(provider, p.cfg, client)
	}
	t.byOrigin = indexByOrigin(t.byName)
	t.byServerPath = indexByServerPath(t.byOrigin)
	return t, errors.Join(errs...)
}

// FirstTable returns the table of Config.Providers. Fixed addresses always use it.
func (p *Proxy) FirstTable() *Table { return p.first }

func (p *Proxy) findTable(key ownership.Key) *Table {
	if p.cfg.FindTable == nil {
		return p.first
	}
	return p.cfg.FindTable(key)
}

// findSameProvider returns the provider with the name and the URL of u, or nil.
func (t *Table) findSameProvider(u *upstream) *upstream {
	if own := t.byName[u.provider.Name]; own != nil && own.url == u.url {
		return own
	}
	return nil
}

// isOpenedBy reports whether a lease gives its job access to a provider. That must also be true in the lease's own
// table, because a reload may have given the server to another scope.
func (p *Proxy) isOpenedBy(u *upstream, t ownership.Term) bool {
	own := p.findTable(t.Key).findSameProvider(u)
	return own != nil && own.mayBeUsedBy(t) && u.mayBeUsedBy(t)
}

func (t *Table) closeIdle() {
	for _, u := range t.byName {
		u.closeIdle()
	}
}
