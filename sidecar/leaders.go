package sidecar

import (
	"fmt"
	"net"
	"path/filepath"

	"github.com/forgeyard/concurrency/shared/conffile"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/leader"
)

// validateLeaders checks the key leader of each provider.
func (c Config) validateLeaders(p *conffile.Problems) {
	var earlier []leader.Settings
	for i, conf := range c.Providers {
		if conf.Leader == nil {
			continue
		}
		at := fmt.Sprintf("providers[%d].leader", i)
		if conf.Profile != "kubernetes" {
			p.Addf(at, "needs profile: kubernetes, and the provider has %q", conf.Profile)
		}
		conf.Leader.Validate(p, at, earlier)
		earlier = append(earlier, *conf.Leader)
		allowed, patternErr := parseScopePatterns(conf.Scopes)
		if s, err := scope.Parse(conf.Leader.Scope); err == nil && patternErr == nil && !allowed.Admit(s) {
			p.Addf(at+".scope", "%q: must match the scopes of the provider, %q", conf.Leader.Scope, conf.Scopes)
		}
		if conf.CAFile != "" && filepath.Dir(conf.CAFile) == filepath.Clean(conf.Leader.Dir) {
			p.Addf(at+".dir", "%q: has ca_file, and the sidecar writes into it; name a directory of its own", conf.Leader.Dir)
		}
	}
}

// openLeaderServers listens for the controllers, and writes their files.
func (s *Sidecar) openLeaderServers() ([]*leader.Server, error) {
	var servers []*leader.Server
	for _, conf := range s.cfg.Providers {
		if conf.Leader == nil {
			continue
		}
		server, err := leader.Open(leader.Config{
			Settings: *conf.Leader, Provider: conf.Name, CAFile: filepath.Join(s.cfg.DataDir, "leader-"+conf.Name+"-ca.pem"),
			ClusterCAFile: conf.CAFile, Keeper: s.keeper, Gate: s.gate, Proxy: s.proxy, Forwarder: s.forward, Interception: s.interception,
			Listen: s.listenForLeader, Clock: s.clock, Log: s.log,
		})
		if err != nil {
			return nil, fmt.Errorf("provider %q: %w", conf.Name, err)
		}
		servers = append(servers, server)
	}
	return servers, nil
}

// listenForLeader accepts at once if holds have a grace. A leader must renew soon after a restart, also while
// the authority is away, and its other writes wait in the proxy.
func (s *Sidecar) listenForLeader(network, address string) (net.Listener, error) {
	if s.cfg.Session.Grace == 0 {
		return s.sockets.Listen(network, address)
	}
	return s.sockets.listen(network, address, func() {})
}
