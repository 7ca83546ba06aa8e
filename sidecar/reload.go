package sidecar

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/targets"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Reload makes the sidecar read its configuration again, and give its providers and reset hooks to the leases that
// are granted from then on. A live lease keeps those of its grant. An invalid configuration changes nothing.
// Reload does not block: the log and the status have the result.
func (s *Sidecar) Reload(read func() (Config, error)) {
	select {
	case s.reloads <- read:
	default: // a pending reload has not read the configuration yet
	}
}

// serveReloads applies one reload after the other, until ctx ends. At first and after each reload it checks the
// hosts of the providers in the background, so that a slow name server delays nothing.
func (s *Sidecar) serveReloads(ctx context.Context) error {
	var checks sync.WaitGroup
	defer checks.Wait()
	for {
		inForce := s.findTables(ownership.Key{}).cfg
		checks.Go(func() { s.warnOfUnresolvedHosts(ctx, inForce) })
		select {
		case <-ctx.Done():
			return nil
		case read := <-s.reloads:
			s.reloadAndReport(read)
		}
	}
}

func (s *Sidecar) warnOfUnresolvedHosts(ctx context.Context, cfg Config) {
	warnings := cfg.ListHostWarnings(ctx)
	if ctx.Err() != nil {
		return
	}
	for _, warning := range warnings {
		s.log.Warn(warning)
	}
}

func (s *Sidecar) reloadAndReport(read func() (Config, error)) {
	const rejected = "the new configuration is rejected, and the present one stays in force"
	cfg, err := read()
	if err == nil {
		err = s.applyConfig(cfg)
	}
	if err != nil {
		s.reloadWarning.Store(new(rejected + ": " + err.Error()))
		s.log.Error(rejected, zap.Error(err))
		return
	}
	if err := cfg.CheckIneffective(); err != nil {
		s.log.Warn(conffile.IneffectiveWarning, zap.Error(err))
	}
	var warning *string
	if fields := s.listUnappliedChanges(cfg); len(fields) > 0 {
		warning = new(conffile.RestartWarning + ": " + strings.Join(fields, ", "))
		s.log.Warn(conffile.RestartWarning, zap.Strings("fields", fields))
	}
	s.reloadWarning.Store(warning)
	s.log.Info("the configuration is reloaded: new leases get its providers and reset hooks",
		zap.Strings("providers", cfg.providerNames()), zap.Int("reset_hooks", len(cfg.Cleaning)))
}

// applyConfig puts the reloadable part of a configuration in force, or nothing of it.
func (s *Sidecar) applyConfig(read Config) error {
	if err := read.Validate(); err != nil {
		return err
	}
	cfg := s.cfg
	cfg.Providers = read.Providers
	cfg.Cleaning = read.Cleaning
	cfg.Proxy.CAFile = read.Proxy.CAFile
	hooks, err := cfg.parseResetHooks()
	if err != nil {
		return err
	}
	inUse := s.listTablesInUse()
	changes := map[*tables]targets.Change{}
	servers := cfg.listServers()
	for _, t := range inUse {
		changes[t] = targets.NewChange(t.cfg.listServers(), servers)
	}
	if err := s.checkMoves(changes, s.gate.ListConfiguredHolds()); err != nil { // before a file is written
		return err
	}
	next, err := s.buildNextTables(cfg, inUse)
	if err != nil {
		return err
	}
	err = s.gate.Configure(next, func(holds []gate.ConfiguredHold) error {
		if err := s.checkMoves(changes, holds); err != nil { // with the leases that were granted meanwhile
			return err
		}
		s.former.Store(new(s.former.Load().Reload(next.targets, s.listLeases(holds))))
		s.resetHooks.SetHooks(hooks)
		return nil
	})
	if err != nil {
		return err
	}
	s.former.Load().Store(cfg.DataDir, s.log)
	s.uplink.SetResetHooks(s.declareResetHooks())
	return nil
}

func (s *Sidecar) buildNextTables(cfg Config, inUse []*tables) (*tables, error) {
	to, err := cfg.buildProviders()
	if err != nil {
		return nil, err
	}
	t := &tables{cfg: cfg, targets: cfg.listTargets()}
	if t.proxy, err = s.proxy.NewTable(to.http); err != nil {
		return nil, err
	}
	if t.interception, err = s.openInterception(to.intercepted); err != nil {
		return nil, err
	}
	if t.forward, err = s.forward.NewTables(s.listForwarded(t, to)); err != nil {
		return nil, err
	}
	return t, t.publishInterception(inUse)
}

// listTablesInUse includes the present ones, which a lease can get at any moment.
func (s *Sidecar) listTablesInUse() []*tables {
	inUse := []*tables{s.findTables(ownership.Key{})}
	for _, h := range slices.Concat(s.listLeaders(), s.gate.ListConfiguredHolds()) {
		if t := h.Configuration.(*tables); !slices.Contains(inUse, t) {
			inUse = append(inUse, t)
		}
	}
	return inUse
}

// listLeaders returns a hold for each leader. Its addresses outlive its leases, and keep the tables of the start.
func (s *Sidecar) listLeaders() []gate.ConfiguredHold {
	var leaders []gate.ConfiguredHold
	for _, p := range s.cfg.Providers {
		if p.Leader != nil {
			of, _ := scope.Parse(p.Leader.Scope) // Validate has checked it
			leaders = append(leaders, gate.ConfiguredHold{Term: ownership.Term{Scope: of}, Configuration: s.first})
		}
	}
	return leaders
}

// checkMoves rejects a configuration that would give a server a second owner.
func (s *Sidecar) checkMoves(changes map[*tables]targets.Change, holds []gate.ConfiguredHold) error {
	check := func(holds []gate.ConfiguredHold, advice string) error {
		for _, h := range holds {
			err := changes[h.Configuration.(*tables)].CheckLease(h.Term)
			if err != nil && h.Term.State != ownership.Lost {
				return fmt.Errorf("%w. %s", err, advice)
			}
		}
		return nil
	}
	if err := check(s.listLeaders(), "That is the scope of a leader, so restart the sidecar"); err != nil {
		return err
	}
	return check(holds, "Reload again when that lease has ended")
}

func (s *Sidecar) listLeases(holds []gate.ConfiguredHold) []targets.Lease {
	leaders := s.listLeaders()
	var leases []targets.Lease
	for _, h := range holds {
		t := h.Configuration.(*tables)
		if slices.ContainsFunc(leaders, func(l gate.ConfiguredHold) bool { return l.Term.Scope == h.Term.Scope }) {
			t = s.first
		}
		leases = append(leases, targets.Lease{ID: h.Term.Lease, Scope: h.Term.Scope, Config: &t.targets})
	}
	return leases
}

// listUnappliedChanges returns the fields that differ from those of the start, and need a restart.
func (s *Sidecar) listUnappliedChanges(cfg Config) []string {
	cfg.Node = cfg.nodeName()
	fields := conffile.ListChangedFields(s.cfg, cfg, "providers", "cleaning", "proxy.ca_file")
	isSame := func(a, b ProviderConfig) bool { return reflect.DeepEqual(a, b) }
	if !slices.EqualFunc(s.cfg.listProvidersOfLeaders(), cfg.listProvidersOfLeaders(), isSame) {
		fields = append(fields, "providers (for leaders)")
	}
	return fields
}

// listProvidersOfLeaders returns those that have a leader, or that one reaches at its proxy_listen.
func (c Config) listProvidersOfLeaders() []ProviderConfig {
	return slices.DeleteFunc(slices.Clone(c.Providers), func(p ProviderConfig) bool {
		allowed, _ := parseScopePatterns(p.Scopes) // Validate has checked them
		reachesIt := func(other ProviderConfig) bool {
			if other.Leader == nil || other.Leader.ProxyListen == "" {
				return false
			}
			of, _ := scope.Parse(other.Leader.Scope)
			return allowed.Admit(of)
		}
		return p.Leader == nil && !slices.ContainsFunc(c.Providers, reachesIt)
	})
}
