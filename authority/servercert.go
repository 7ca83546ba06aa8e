package authority

import (
	"context"
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/setup"
	"github.com/forgeyard/concurrency/shared/identity"
)

// RenewServer replaces the server's certificate and key by new ones of the CA that
// issues, for the given hosts or, without any, for those of the present certificate.
// An authority uses them at its next start. Unless force is set it fails with
// *StillNeededError while a node trusts the former CA only: that node could not
// connect any more.
func RenewServer(ctx context.Context, cfg Config, hosts []string, now time.Time, force bool) (setup.Hosts, error) {
	ca, err := loadNodeCA(cfg.TLS)
	if err != nil {
		return setup.Hosts{}, err
	}
	to, err := setup.ParseHosts(hosts)
	if err != nil {
		return setup.Hosts{}, err
	}
	if len(hosts) == 0 {
		if to, err = ServerHosts(cfg.TLS); err != nil {
			return setup.Hosts{}, err
		}
	}
	if len(ca.Predecessors()) > 0 && !force {
		nodes, err := listNodesOfFormerCA(ctx, cfg, ca, now)
		if err != nil {
			return setup.Hosts{}, err
		}
		if len(nodes) > 0 {
			return setup.Hosts{}, &StillNeededError{Nodes: nodes}
		}
	}
	return to, setup.WriteServer(ca, to, now, setup.ServerLife, cfg.TLS.Certificate, cfg.TLS.Key)
}

// ServerHosts returns the hosts that the present certificate of the server is valid for.
func ServerHosts(t TLSConfig) (setup.Hosts, error) {
	present, err := identity.LoadPair(t.Certificate, t.Key)
	if err != nil {
		return setup.Hosts{}, fmt.Errorf("read the hosts of the present certificate: %w", err)
	}
	return setup.Hosts{Names: present.Leaf.DNSNames, Addresses: present.Leaf.IPAddresses}, nil
}
