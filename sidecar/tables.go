package sidecar

import (
	"bytes"
	"path/filepath"
	"slices"

	"github.com/forgeyard/concurrency/sidecar/internal/egress/forward"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/intercept"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/targets"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// tables are the providers of one configuration, ready for use. The gate keeps those of its grant with each lease.
type tables struct {
	cfg          Config
	targets      targets.Config
	proxy        *proxy.Table
	forward      *forward.Tables
	interception *intercept.Authority // nil: no provider is intercepted
}

// findTables returns those of a hold. For the zero key it returns those that a new lease gets.
func (s *Sidecar) findTables(key ownership.Key) *tables {
	return s.gate.Configuration(key).(*tables)
}

// listForwarded returns forward.Config.Providers and forward.Config.Named. t needs its proxy and its interception.
func (s *Sidecar) listForwarded(t *tables, to upstreams) (providers, named []forward.Provider) {
	providers = slices.Clone(to.raw)
	for _, p := range to.perHold {
		providers = append(providers, forward.Provider{Name: p.Name, Scopes: p.Scopes, Take: s.proxy.ConnHandler(p.Name), Socket: p.socket})
	}
	for _, p := range to.intercepted {
		for _, own := range p.Names() {
			read := newConnectProvider(p, own)
			read.Take = s.proxy.InterceptHandler(p.Name, t.interception.TLS(own.Hostname()))
			read.Dial = t.proxy.Predialer(p.Name)
			providers, named = append(providers, read), append(named, read)
		}
	}
	return providers, append(named, s.buildNamedProviders(t, to.http)...)
}

// openInterception returns the CA for the names of the intercepted providers, or nil if there are none.
func (s *Sidecar) openInterception(providers []proxy.Provider) (*intercept.Authority, error) {
	if len(providers) == 0 {
		return nil, nil
	}
	var hosts []string
	for _, p := range providers {
		for _, own := range p.Names() {
			hosts = append(hosts, own.Hostname())
		}
	}
	return intercept.Open(filepath.Join(s.cfg.DataDir, "interception-ca.pem"), hosts, s.clock)
}

// publishInterception writes proxy.ca_file. A CA is for a fixed set of hosts, so the file also has those of the
// tables that are still in use.
func (t *tables) publishInterception(inUse []*tables) error {
	if t.interception == nil {
		return nil
	}
	bundle := t.interception.Certificate()
	for _, other := range inUse {
		if other.interception != nil && !bytes.Contains(bundle, other.interception.Certificate()) {
			bundle = append(bundle, other.interception.Certificate()...)
		}
	}
	err := intercept.Publish(t.cfg.Proxy.CAFile, bundle)
	if err != nil && isKeptOnFullDisk(err, t.cfg.Proxy.CAFile, bundle) {
		return nil
	}
	return err
}

// listTargets returns what the scopes lead to, in the form that is stored.
func (c Config) listTargets() targets.Config {
	var config targets.Config
	for _, p := range c.Providers {
		config.AddProvider(p.Name, p.URL, p.Scopes)
	}
	for _, hook := range c.Cleaning {
		config.Hooks = append(config.Hooks, targets.Hook(hook))
	}
	return config
}

// listServers returns the addresses at which jobs can change something.
func (c Config) listServers() []targets.Server {
	var servers []targets.Server
	for _, p := range c.Providers {
		if p.ReadOnly {
			continue
		}
		scopes, _ := parseScopePatterns(p.Scopes) // Validate has checked them
		for _, address := range append([]string{p.URL}, p.Aliases...) {
			servers = append(servers, targets.NewServer(p.Name, address, scopes))
		}
	}
	return servers
}
