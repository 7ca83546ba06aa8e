package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/measure"
	"github.com/forgeyard/concurrency/shared/pgtest"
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
	authority *cluster.Authority
	postgres  int // process id; 0 with the embedded store
	sidecars  []*cluster.Sidecar
	clients   []*client.Client
}

func startProduct(ctx context.Context, l *lab) (p *product, err error) {
	if _, err := os.Stat(filepath.Join(l.bin, "forgeyard-authority")); err != nil {
		return nil, fmt.Errorf("-bin %q: must have the programs that `make build` makes: %w", l.bin, err)
	}
	p = &product{}
	opts := cluster.Options{Bin: l.bin, Dir: l.dir}
	rules := []any{map[string]any{"match": freeScopes + "*", "why": "benchmark", "on_unclean_end": "free"}}
	if !l.omitsDelegation {
		rules = append(rules, map[string]any{"match": delegatedScopes + "*", "why": "benchmark", "on_unclean_end": "free", "delegate": "2s"})
	}
	serving := cluster.Serving{More: l.commonConfig(), Policy: map[string]any{"version": 1, "rules": rules}}
	if l.store == "postgres" {
		if serving.PostgresURL, p.postgres, err = startPostgres(ctx, l); err != nil {
			return nil, err
		}
	}
	if p.authority, err = cluster.ServeAuthority(ctx, opts, serving); err != nil {
		return nil, err
	}
	l.atClose(func() { p.authority.Kill() })
	for i := range nodes {
		if err := p.addSidecar(ctx, l, opts, fmt.Sprintf("node-%d", i)); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// commonConfig returns the keys that authority and sidecars have in common.
func (l *lab) commonConfig() map[string]any {
	config := map[string]any{"log": map[string]any{"level": "info", "format": "json"}}
	if l.profiles != "" {
		config["profiling"] = true
	}
	return config
}

func startPostgres(ctx context.Context, l *lab) (url string, pid int, err error) {
	pg, err := pgtest.New(ctx, pgtest.Options{Settings: map[string]string{"shared_buffers": "128MB"}}) // as Debian installs it
	if err != nil {
		return "", 0, err
	}
	l.atClose(pg.Stop)
	bin, _ := pgtest.BinDir() // New has found it
	l.noteVersion("Postgres", filepath.Join(bin, "postgres"), "--version")
	return pg.URL("postgres"), pg.PID(), nil
}

// startReusingSidecar returns the same authority with one sidecar that has reuseProvider. The other
// sidecars lack it, so that -bin can name programs that do not know reuse_within.
func startReusingSidecar(ctx context.Context, l *lab) (*product, error) {
	shared, err := l.product()
	if err != nil {
		return nil, err
	}
	target, _ := l.provider() // the product has started it
	p := &product{authority: shared.authority, postgres: shared.postgres}
	return p, p.addSidecar(ctx, l, cluster.Options{Bin: l.bin, Dir: l.dir}, "node-reuse",
		cluster.Provider{Name: reuseProvider, URL: "https://" + target.tlsAddress, CAFile: target.caFile, ReuseWithin: 100 * time.Millisecond})
}

func (p *product) addSidecar(ctx context.Context, l *lab, opts cluster.Options, node string, more ...cluster.Provider) error {
	target, err := l.provider()
	if err != nil {
		return err
	}
	s, err := cluster.StartSidecar(ctx, opts, p.authority, cluster.SidecarConfig{
		Node: node, More: l.commonConfig(), Providers: append([]cluster.Provider{
			{Name: providerName, URL: "http://" + target.address},
			{Name: idempotentProvider, URL: "http://" + target.address, Routes: []map[string]any{
				{"name": "put", "methods": []string{"PUT"}, "path": "/**", "kind": "mutation", "retry_safety": "idempotent"},
			}},
			{Name: httpsProvider, URL: "https://" + target.tlsAddress, CAFile: target.caFile},
		}, more...),
		Session: cluster.Session{TTL: 15 * time.Second, Interval: 3 * time.Second, UncertainAfter: 9 * time.Second, KillGrace: 3 * time.Second, Margin: time.Second},
	})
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
	return await(ctx, func() error {
		status, err := s.Local().Status(ctx)
		if err == nil && status.GetState() != "confirmed" {
			err = fmt.Errorf("the session of %s is %s", node, status.GetState())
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
	sidecars, authority := processes("sidecar", pids...), processes("authority", p.authority.Process.PID())
	sidecars.ops, authority.ops = ops, []string{p.authority.Ops}
	if p.postgres == 0 {
		return []meter{sidecars, authority}
	}
	return []meter{sidecars, authority, processes("postgres", p.postgres)}
}

// awaitNoHolds blocks until every release has been completed.
func (p *product) awaitNoHolds(ctx context.Context) error {
	return await(ctx, func() error {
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
