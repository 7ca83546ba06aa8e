package nodes

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/identity"
	"github.com/forgeyard/concurrency/shared/lease"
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

// ErrNameTaken says that a token cannot enrol a node of that name.
var ErrNameTaken = errors.New("node-name-taken")

// Enrolment is what a node gets for a join token, and for its former
// certificate.
type Enrolment struct {
	Chain [][]byte
	Roots [][]byte
}

// Enroll issues a node certificate for the tenants of a join token. The
// request is checked before the token is spent. oneJob is as in Registration.
func (c *Coordinator) Enroll(ctx context.Context, token, node string, csrDER []byte, oneJob bool) (Enrolment, error) {
	if c.cfg.Issuer == nil {
		return Enrolment{}, ErrNoIssuer
	}
	if err := c.cfg.Issuer.Check(csrDER, node); err != nil {
		return Enrolment{}, &input.Error{Field: "csr_der", Value: input.Clip(node), Problem: err.Error()}
	}
	before, err := c.checkNodeMayEnrol(ctx, access.Hash(token), node)
	if err != nil {
		return Enrolment{}, err
	}
	spent, err := c.cfg.Store.SpendJoinToken(ctx, access.Hash(token))
	if err != nil {
		c.metrics.enrolRefused.Inc()
		return Enrolment{}, err
	}
	got, issued, err := c.issueCertificate(csrDER, node, spent.Tenants)
	if err != nil {
		return Enrolment{}, err
	}
	n, err := c.cfg.Store.SeeNode(ctx, store.Visit{Node: node, Tenants: spent.Tenants, Certificate: issued, Enrolled: true, OneJob: oneJob})
	if err != nil {
		return Enrolment{}, fmt.Errorf("record enrolment: %w", err)
	}
	if refusal := n.Refuses(issued); refusal != "" { // revoked in the meantime
		return Enrolment{}, fmt.Errorf("%w: %s", ErrNodeRevoked, refusal)
	}
	return got, c.recordEnrolment(ctx, spent, before, node)
}

// checkNodeMayEnrol returns the record of a node that wants to enrol. Within a tenant a name means one
// node: a token for other tenants than it has makes no second one, and does not take its place.
func (c *Coordinator) checkNodeMayEnrol(ctx context.Context, token [32]byte, name string) (store.Node, error) {
	tokens, err := c.cfg.Store.JoinTokens(ctx)
	if err != nil {
		return store.Node{}, err
	}
	i := slices.IndexFunc(tokens, func(t store.JoinToken) bool { return t.Hash == token })
	if i < 0 {
		return store.Node{}, nil // the token will be refused
	}
	named, err := c.cfg.Store.Named(ctx, name)
	if err != nil {
		return store.Node{}, err
	}
	var before store.Node
	for _, n := range named {
		switch {
		case !lease.SameNode(n.Tenants, tokens[i].Tenants):
		case n.State == store.NodeRevoked:
			return n, fmt.Errorf("%w: %s", ErrNodeRevoked, n.Refuses(store.Certificate{}))
		case n.Of(tokens[i].Tenants):
			before = n
		case n.State == store.NodeAdmitted && len(n.Tenants) > 0:
			return n, fmt.Errorf("%w: node %s has other tenants than this token; remove that node first, or choose another name", ErrNameTaken, name)
		}
	}
	return before, nil
}

func (c *Coordinator) recordEnrolment(ctx context.Context, spent store.JoinToken, before store.Node, node string) error {
	detail := "for " + strings.Join(spent.Tenants, ", ")
	if end := before.Certificate.ExpiresAt; end.After(c.cfg.Clock.Now()) {
		detail += "; it has a certificate until " + end.Format(time.RFC3339)
	}
	err := c.cfg.Store.Record(ctx, lease.Audit{Actor: "token:" + spent.Fingerprint(), Action: "node-enrolled", Node: node, Reason: detail})
	if err != nil {
		return fmt.Errorf("record enrolment: %w", err)
	}
	c.cfg.Log.Info("node enrolled", zap.String("node", node), zap.Strings("tenants", spent.Tenants), zap.String("token", spent.Fingerprint()))
	return nil
}

func (c *Coordinator) issueCertificate(csrDER []byte, node string, tenants []string) (Enrolment, store.Certificate, error) {
	now := c.cfg.Clock.Now()
	chain, err := c.cfg.Issuer.Issue(csrDER, node, tenants, now)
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
// has proved on its connection.
func (c *Coordinator) RenewCertificate(ctx context.Context, caller Caller, csrDER []byte) (Enrolment, error) {
	if c.cfg.Issuer == nil {
		return Enrolment{}, ErrNoIssuer
	}
	if err := c.Expired(caller); err != nil {
		return Enrolment{}, err
	}
	if err := c.cfg.Issuer.Check(csrDER, caller.Node); err != nil {
		return Enrolment{}, &input.Error{Field: "csr_der", Value: input.Clip(caller.Node), Problem: err.Error()}
	}
	if err := c.checkMayRenewCertificate(ctx, caller); err != nil {
		return Enrolment{}, err
	}
	got, issued, err := c.issueCertificate(csrDER, caller.Node, caller.Tenants)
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
