package main

import (
	"context"
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/measure"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
	"github.com/forgeyard/concurrency/sidecar/client"
)

// nodes is the number of sidecars, and of the clients of etcd.
const nodes = 4

// The names of scopes begin with one of these, which selects the policy.
const (
	freeScopes      = "acme/environment:free-"
	defaultScopes   = "acme/environment:default-"
	delegatedScopes = "acme/environment:delegated-"
)

// product is Forgeyard as in production: TLS, a store with fsync, the default session and JSON logs.
type product struct {
	options   cluster.Options
	authority *cluster.Authority
	postgres  *pgtest.Server // nil with the embedded store
	sidecars  []*cluster.Sidecar
	clients   []*client.Client
}

func startProduct(ctx context.Context, l *lab) (*product, error) {
	rules := []any{map[string]any{"match": freeScopes + "*", "why": "benchmark", "on_unclean_end": "free"}}
	if !l.omitsDelegation {
		rules = append(rules, delegationRule())
	}
	return stack{name: "product", bin: l.bin, store: l.store, sidecars: nodes, rules: rules}.startProduct(ctx, l)
}

func delegationRule() map[string]any {
	return map[string]any{"match": delegatedScopes + "*", "why": "benchmark", "on_unclean_end": "free", "delegate": "2s"}
}

// productWithoutSidecars returns the authority of the product, for a row that adds a sidecar of its own.
func (l *lab) productWithoutSidecars() (*product, error) {
	shared, err := l.product()
	if err != nil {
		return nil, err
	}
	return &product{options: shared.options, authority: shared.authority, postgres: shared.postgres}, nil
}

// commonConfig returns the keys that authority and sidecars have in common.
func (l *lab) commonConfig() map[string]any {
	config := map[string]any{"log": map[string]any{"level": "info", "format": "json"}}
	if l.profiles != "" {
		config["profiling"] = true
	}
	return config
}

// startReusingSidecar returns the same authority with one sidecar that has reuseProvider. The other
// sidecars lack it, so that -bin can name programs that do not know reuse_within.
func startReusingSidecar(ctx context.Context, l *lab) (*product, error) {
	p, err := l.productWithoutSidecars()
	if err != nil {
		return nil, err
	}
	target, _ := l.provider() // the product has started it
	return p, p.addSidecar(ctx, l, l.sidecarConfig("node-reuse", target, target.withReuse()))
}

func (l *lab) sidecarConfig(node string, target *provider, more ...cluster.Provider) cluster.SidecarConfig {
	return cluster.SidecarConfig{
		Node: node,
		More: l.commonConfig(),
		Providers: append([]cluster.Provider{
			{Name: providerName, URL: "http://" + target.address},
			{Name: idempotentProvider, URL: "http://" + target.address, Routes: []map[string]any{
				{"name": "put", "methods": []string{"PUT"}, "path": "/**", "kind": "mutation", "retry_safety": "idempotent"},
			}},
			{Name: httpsProvider, URL: "https://" + target.tlsAddress, CAFile: target.caFile},
		}, more...),
		Session: cluster.Session{TTL: 15 * time.Second, Interval: 3 * time.Second, UncertainAfter: 9 * time.Second, KillGrace: 3 * time.Second, Margin: time.Second},
	}
}

func (p *product) addSidecar(ctx context.Context, l *lab, config cluster.SidecarConfig) error {
	s, err := cluster.StartSidecar(ctx, p.options, p.authority, config)
	if err != nil {
		return err
	}
	l.atClose(func() { s.Kill() })
	c, err := client.Dial(s.Socket)
	if err != nil {
		return err
	}
	l.atClose(func() { c.Close() })
	p.sidecars, p.clients = append(p.sidecars, s), append(p.clients, c)
	return retryUntilSuccess(ctx, func() error {
		status, err := s.Local().Status(ctx)
		if err == nil && status.GetState() != "confirmed" {
			err = fmt.Errorf("the session of %s is %s", config.Node, status.GetState())
		}
		return err
	})
}

// meters cover all processes of the product, also the sidecars that a row leaves idle.
func (p *product) meters() []meter {
	var pids []int
	var ops []string
	for _, s := range p.sidecars {
		pids, ops = append(pids, s.PID()), append(ops, s.Ops)
	}
	sidecars, authority := newProcessMeter("sidecar", pids...), newProcessMeter("authority", p.authority.Process.PID())
	sidecars.ops, authority.ops = ops, []string{p.authority.Ops}
	if p.postgres == nil {
		return []meter{sidecars, authority}
	}
	return []meter{sidecars, authority, newProcessMeter("postgres", p.postgres.PID())}
}

// awaitNoHolds blocks until every release has been completed.
func (p *product) awaitNoHolds(ctx context.Context) error {
	return retryUntilSuccess(ctx, func() error {
		for _, s := range p.sidecars {
			if holds, err := measure.Metric(ctx, s.Ops, "forgeyard_sidecar_holds", ""); err != nil {
				return err
			} else if holds > 0 {
				return fmt.Errorf("%s still has %.0f holds", s.Node, holds)
			}
		}
		return nil
	})
}
