package certs

import (
	"cmp"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/shared/transport/identity"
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
	inUse *InUse
}

var _ coordinator.Issuer = (*issuer)(nil)

// NewIssuer returns nil when no key is configured: nodes cannot enrol here.
func NewIssuer(t Config, inUse *InUse) (coordinator.Issuer, error) {
	if t.NodeCAKey == "" {
		return nil, nil
	}
	ca, err := identity.LoadCAFiles(t.CA, t.NodeCAKey, t.TrustDomain)
	if err != nil {
		return nil, err
	}
	return &issuer{ca: ca, life: t.NodeLife, inUse: inUse}, nil
}

// Check implements coordinator.Issuer by a trial that nobody gets to see.
func (i *issuer) Check(csrDER []byte, node string) error {
	_, err := i.ca.IssueNode(csrDER, identity.Node{Name: node, Tenants: []string{"trial"}}, time.Unix(0, 0), time.Second)
	return err
}

func (i *issuer) Issue(csrDER []byte, node identity.Node, now time.Time, life time.Duration) ([][]byte, error) {
	return i.ca.IssueNode(csrDER, node, now, min(cmp.Or(life, i.life), i.life))
}

func (i *issuer) Roots() [][]byte {
	if !IsServerTrustedBy(i.inUse.Server().Pair, i.ca.Pool()) {
		return nil
	}
	return i.ca.Roots()
}

func (i *issuer) KeyID() string { return i.ca.KeyID() }

func (i *issuer) Life() time.Duration { return i.life }
