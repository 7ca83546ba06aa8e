package authority

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/admin/setup"
	"github.com/forgeyard/concurrency/authority/internal/auth/certs"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// A CA is replaced in three steps: rotate, so that a new one issues and
// both are trusted; nodes renew by themselves and learn of both; retire, so
// that the former one is trusted no more.

// ErrRotating is returned by RotateCA while a former CA is still trusted.
var ErrRotating = errors.New("the former CA is still trusted: run `forgeyard-authority ca retire` before the next rotation")

// loadNodeCA loads the CA that issues to nodes.
func loadNodeCA(t TLSConfig) (*identity.CA, error) {
	if t.NodeCAKey == "" {
		return nil, errors.New("tls.node_ca_key \"\": must name the key file of the node CA")
	}
	return identity.LoadCAFiles(t.CA, t.NodeCAKey, t.TrustDomain)
}

// CAStatus lists the issuing CA, and the former ones that are still trusted.
type CAStatus struct {
	Issuing  *x509.Certificate
	Retiring []*x509.Certificate
}

// ShowCA reads the files of the configuration.
func ShowCA(t TLSConfig) (CAStatus, error) {
	ca, err := loadNodeCA(t)
	if err != nil {
		return CAStatus{}, err
	}
	return CAStatus{Issuing: ca.Certificate(), Retiring: ca.Predecessors()}, nil
}

// RotateCA makes the next CA in place of the configured one, which stays
// trusted. An authority uses it at its next start.
func RotateCA(t TLSConfig, now time.Time) (CAStatus, error) {
	ca, err := loadNodeCA(t)
	if err != nil {
		return CAStatus{}, err
	}
	if len(ca.Predecessors()) > 0 {
		return CAStatus{}, ErrRotating
	}
	next, err := ca.Follow(now)
	if err != nil {
		return CAStatus{}, err
	}
	if err := next.SaveFiles(t.CA, t.NodeCAKey); err != nil {
		return CAStatus{}, fmt.Errorf("rotate CA: %w", err)
	}
	return CAStatus{Issuing: next.Certificate(), Retiring: next.Predecessors()}, nil
}

// StillNeededError is returned by RetireCA while nodes or the authority need the former CA.
type StillNeededError struct {
	Nodes  []string // with a certificate of it that is valid, or of which nothing is known
	Server bool     // the authority's own certificate is of it
}

// Error implements error.
func (e *StillNeededError) Error() string {
	var why []string
	if len(e.Nodes) > 0 {
		why = append(why, "these nodes have a certificate from it (connected nodes renew it; remove the nodes that are gone): "+strings.Join(e.Nodes, ", "))
	}
	if e.Server {
		why = append(why, "it issued tls.certificate; replace that certificate first with `forgeyard-authority ca renew-server`")
	}
	return "the former CA is still needed: " + strings.Join(why, "; ")
}

// RetireCA drops the predecessors of the CA that issues. Unless force is set it
// fails with *StillNeededError while a node or the authority needs them.
func RetireCA(ctx context.Context, cfg Config, now time.Time, force bool) (CAStatus, error) {
	ca, err := loadNodeCA(cfg.TLS)
	if err != nil {
		return CAStatus{}, err
	}
	if len(ca.Predecessors()) == 0 {
		return CAStatus{}, errors.New("there is no former CA to retire")
	}
	if !force {
		if err := checkFormerCAUnused(ctx, cfg, ca, now); err != nil {
			return CAStatus{}, err
		}
	}
	retired := ca.Retire()
	if err := identity.WriteRoots(cfg.TLS.CA, retired.Roots()); err != nil {
		return CAStatus{}, fmt.Errorf("retire CA: %w", err)
	}
	return CAStatus{Issuing: retired.Certificate()}, nil
}

func checkFormerCAUnused(ctx context.Context, cfg Config, ca *identity.CA, now time.Time) error {
	needed := &StillNeededError{}
	if cfg.TLS.Certificate != "" {
		server, err := identity.LoadPair(cfg.TLS.Certificate, cfg.TLS.Key)
		if err != nil {
			return err
		}
		needed.Server = certs.IsServerTrustedBy(server, ca.Pool()) && !certs.IsServerTrustedBy(server, ca.Retire().Pool())
	}
	var err error
	if needed.Nodes, err = listNodesOfFormerCA(ctx, cfg, ca, now); err != nil {
		return err
	}
	if len(needed.Nodes) > 0 || needed.Server {
		return needed
	}
	return nil
}

// listNodesOfFormerCA lists the nodes that depend on a predecessor of ca.
func listNodesOfFormerCA(ctx context.Context, cfg Config, ca *identity.CA, now time.Time) ([]string, error) {
	s, err := openStore(ctx, cfg, clock.System())
	if errors.Is(err, store.ErrLocked) {
		return nil, fmt.Errorf("read nodes: stop the authority first, because it has the embedded store open: %w", err)
	}
	if err != nil {
		return nil, fmt.Errorf("read nodes: %w", err)
	}
	defer s.Close()
	nodes, err := s.Nodes(ctx)
	if err != nil {
		return nil, fmt.Errorf("read nodes: %w", err)
	}
	sessions, err := s.Sessions(ctx)
	if err != nil {
		return nil, fmt.Errorf("read nodes: %w", err)
	}
	var out []string
	known := map[string]bool{}
	for _, n := range nodes {
		known[n.Name] = true
		valid := n.State == store.NodeAdmitted && n.Certificate.ExpiresAt.After(now)
		if valid && slices.ContainsFunc(ca.Predecessors(), func(c *x509.Certificate) bool { return identity.KeyIDOf(c) == n.Certificate.Issuer }) {
			out = append(out, n.Name)
		}
	}
	for _, session := range sessions { // of a version that kept no account of certificates
		if !known[session.Node] {
			out = append(out, session.Node)
		}
	}
	slices.Sort(out)
	return out, nil
}

// RenewServer replaces the server's certificate and key by new ones of the CA that issues. They are valid
// for the hosts of the present certificate and for the given ones. An authority uses them after a reload.
// It fails with *StillNeededError while a node trusts the former CA only: that node could not connect any more.
//
// With force it does not check the nodes, and the given hosts, if there are any, replace the present ones.
func RenewServer(ctx context.Context, cfg Config, hosts []string, now time.Time, force bool) (setup.Hosts, error) {
	ca, err := loadNodeCA(cfg.TLS)
	if err != nil {
		return setup.Hosts{}, err
	}
	to, err := chooseServerHosts(cfg.TLS, hosts, force)
	if err != nil {
		return setup.Hosts{}, err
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

// chooseServerHosts returns the hosts of the next certificate. A runner that connects by a dropped name is cut off.
func chooseServerHosts(t TLSConfig, hosts []string, force bool) (setup.Hosts, error) {
	if len(hosts) == 0 {
		return ServerHosts(t)
	}
	given, err := setup.ParseHosts(hosts)
	if err != nil || force {
		return given, err
	}
	present, err := ServerHosts(t)
	if err != nil {
		return setup.Hosts{}, fmt.Errorf("%w. To replace it anyway, give every name with --host, and add --force", err)
	}
	return present.Add(given), nil
}

// ServerHosts returns the hosts that the present certificate of the server is valid for.
func ServerHosts(t TLSConfig) (setup.Hosts, error) {
	present, err := identity.LoadPair(t.Certificate, t.Key)
	if err != nil {
		return setup.Hosts{}, fmt.Errorf("read the hosts of the present certificate: %w", err)
	}
	return setup.Hosts{Names: present.Leaf.DNSNames, Addresses: present.Leaf.IPAddresses}, nil
}
