package certs

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/shared/identity"
)

// Config has the keys below `tls` in the authority's configuration.
type Config struct {
	Certificate string
	Key         string
	CA          string
	NodeCAKey   string
	TrustDomain string
	NodeLife    time.Duration
}

// issuer makes node certificates with the node CA's key.
type issuer struct {
	ca    *identity.CA
	life  time.Duration
	roots [][]byte
}

var _ coordinator.Issuer = (*issuer)(nil)

// NewIssuer returns nil when no key is configured: nodes cannot enrol here.
func NewIssuer(t Config) (coordinator.Issuer, error) {
	if t.NodeCAKey == "" {
		return nil, nil
	}
	ca, err := identity.LoadCAFiles(t.CA, t.NodeCAKey, t.TrustDomain)
	if err != nil {
		return nil, err
	}
	server, err := identity.LoadPair(t.Certificate, t.Key)
	if err != nil {
		return nil, err
	}
	i := &issuer{ca: ca, life: t.NodeLife}
	if IsServerTrustedBy(server, ca.Pool()) {
		i.roots = ca.Roots()
	}
	return i, nil
}

// IsServerTrustedBy reports whether a server with this certificate is trusted by nodes
// that trust the pool. One of another PKI is not: its nodes go by their own
// ca_file, and must not be told otherwise.
func IsServerTrustedBy(server tls.Certificate, pool *x509.CertPool) bool {
	between := x509.NewCertPool()
	for _, der := range server.Certificate[1:] {
		if c, err := x509.ParseCertificate(der); err == nil {
			between.AddCert(c)
		}
	}
	_, err := server.Leaf.Verify(x509.VerifyOptions{Roots: pool, Intermediates: between, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}})
	return err == nil
}

// Check implements coordinator.Issuer by a trial that nobody gets to see.
func (i *issuer) Check(csrDER []byte, node string) error {
	_, err := i.ca.IssueNode(csrDER, identity.Node{Name: node, Tenants: []string{"trial"}}, time.Unix(0, 0), time.Second)
	return err
}

func (i *issuer) Issue(csrDER []byte, node identity.Node, now time.Time, life time.Duration) ([][]byte, error) {
	return i.ca.IssueNode(csrDER, node, now, min(cmp.Or(life, i.life), i.life))
}

func (i *issuer) Roots() [][]byte { return i.roots }

func (i *issuer) KeyID() string { return i.ca.KeyID() }

func (i *issuer) Life() time.Duration { return i.life }
