package nodes

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/join"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/identity"
)

// ErrNoIssuer is returned by an authority that has no key to issue certificates with.
var ErrNoIssuer = errors.New("this authority cannot enrol nodes: tls.node_ca_key is not set")

// CertificateExpired is why a node is not served any more on the connection
// that it opened with a certificate that has expired since.
const CertificateExpired = "certificate-expired"

// ErrCertificateExpired says the same of a request.
var ErrCertificateExpired = errors.New(CertificateExpired)

// Expired fails if the node's certificate has expired since it connected. A connection is valid no
// longer than the certificate that opened it.
func (c *Coordinator) Expired(caller Caller) error {
	end := caller.Certificate.ExpiresAt
	if end.IsZero() || c.cfg.Clock.Now().Before(end) {
		return nil
	}
	return fmt.Errorf("%w: the certificate of node %s expired on %s; enrol the node again", ErrCertificateExpired, caller.Node, end.UTC().Format(time.RFC3339))
}

// Outdated reports whether the node's certificate was signed by another key
// than the one that issues: it should renew soon.
func (c *Coordinator) Outdated(caller Caller) bool {
	return c.cfg.Issuer != nil && caller.Certificate.Issuer != "" && caller.Certificate.Issuer != c.cfg.Issuer.KeyID()
}

// Enrolment is what a node gets for a token, and for its former
// certificate.
type Enrolment struct {
	Chain [][]byte
	Roots [][]byte
}

func (c *Coordinator) issueCertificate(csrDER []byte, node identity.Node, life time.Duration) (Enrolment, store.Certificate, error) {
	chain, err := c.cfg.Issuer.Issue(csrDER, node, c.cfg.Clock.Now(), life)
	if err != nil {
		return Enrolment{}, store.Certificate{}, fmt.Errorf("issue certificate: %w", err)
	}
	leaf, err := x509.ParseCertificate(chain[0])
	if err != nil {
		return Enrolment{}, store.Certificate{}, fmt.Errorf("issue certificate: %w", err)
	}
	return Enrolment{Chain: chain, Roots: c.cfg.Issuer.Roots()}, CertificateOf(leaf), nil
}

// CertificateOf is what is stored of a node's certificate.
func CertificateOf(leaf *x509.Certificate) store.Certificate {
	return store.Certificate{Issuer: identity.IssuerOf(leaf), IssuedAt: identity.IssuedAt(leaf), ExpiresAt: leaf.NotAfter}
}

// RenewCertificate issues a certificate for exactly the identity that the node
// has proved on its connection. A node that joined with an identity token has to call Enroll again,
// or it would outlive its pod, its job and its rule.
func (c *Coordinator) RenewCertificate(ctx context.Context, caller Caller, csrDER []byte) (Enrolment, error) {
	if c.cfg.Issuer == nil {
		return Enrolment{}, ErrNoIssuer
	}
	if err := c.Expired(caller); err != nil {
		return Enrolment{}, err
	}
	if caller.RenewsByToken {
		return Enrolment{}, join.Refusef("node %s joined with an identity token, and needs a fresh one for each certificate; upgrade its sidecar", caller.Node)
	}
	if err := c.cfg.Issuer.Check(csrDER, caller.Node); err != nil {
		return Enrolment{}, &input.Error{Field: "csr_der", Value: input.Clip(caller.Node), Problem: err.Error()}
	}
	if err := c.checkMayRenewCertificate(ctx, caller); err != nil {
		return Enrolment{}, err
	}
	got, issued, err := c.issueCertificate(csrDER, identity.Node{Name: caller.Node, Tenants: caller.Tenants}, 0)
	if err != nil {
		return Enrolment{}, err
	}
	// A node that was removed and enrolled anew in the meantime admits what was issued since.
	if err := c.checkMayRenewCertificate(ctx, caller); err != nil {
		return Enrolment{}, err
	}
	c.metrics.renewals.Inc()
	c.cfg.Log.Info("node certificate renewed", zap.String("node", caller.Node), zap.Strings("tenants", caller.Tenants),
		zap.Time("expires_at", issued.ExpiresAt))
	return got, nil
}

func (c *Coordinator) checkMayRenewCertificate(ctx context.Context, caller Caller) error {
	refusal, err := c.nodeRefusalReason(ctx, caller)
	if err == nil && refusal != "" {
		err = fmt.Errorf("%w: %s", ErrNodeRevoked, refusal)
	}
	return err
}
