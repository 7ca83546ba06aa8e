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

	"github.com/forgeyard/concurrency/authority/internal/auth/join"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// ErrNameTaken says that a token cannot enrol a node of that name.
var ErrNameTaken = errors.New("node-name-taken")

// admission is what a token has proved.
type admission struct {
	node   identity.Node
	life   time.Duration // of the certificate; 0: the issuer's
	before store.Node
	actor  string      // for the audit log
	detail string      // the same
	fields []zap.Field // for the log
}

// Enroll issues a node certificate for the tenants of a join token, or for those of the rule that
// accepts an identity token. The request is checked before a join token is spent. oneJob is as in
// Registration.
func (c *Coordinator) Enroll(ctx context.Context, token, node string, csrDER []byte, oneJob bool) (Enrolment, error) {
	if c.cfg.Issuer == nil {
		return Enrolment{}, ErrNoIssuer
	}
	if err := c.cfg.Issuer.Check(csrDER, node); err != nil {
		return Enrolment{}, &input.Error{Field: "csr_der", Value: input.Clip(node), Problem: err.Error()}
	}
	admit := c.spendJoinToken
	if join.IsIdentityToken(token) {
		admit = c.verifyIdentityToken
	}
	a, err := admit(ctx, token, node)
	if err != nil {
		c.reportRefusedToken(node, err)
		return Enrolment{}, err
	}
	got, issued, err := c.issueCertificate(csrDER, a.node, a.life)
	if err != nil {
		return Enrolment{}, err
	}
	n, err := c.cfg.Store.SeeNode(ctx, store.Visit{Node: node, Tenants: a.node.Tenants, Certificate: issued, Enrolled: true, OneJob: oneJob})
	if err != nil {
		return Enrolment{}, fmt.Errorf("record enrolment: %w", err)
	}
	if refusal := n.Refuses(issued); refusal != "" { // revoked in the meantime
		return Enrolment{}, fmt.Errorf("%w: %s", ErrNodeRevoked, refusal)
	}
	return got, c.recordEnrolment(ctx, a)
}

func (c *Coordinator) verifyIdentityToken(ctx context.Context, token, node string) (admission, error) {
	id, err := c.cfg.JoinRules.Verify(ctx, token, node)
	if err != nil {
		return admission{}, err
	}
	before, err := c.checkNodeMayEnrol(ctx, node, id.Tenants)
	return admission{
		node:   identity.Node{Name: node, Tenants: id.Tenants, RenewsByToken: true},
		life:   id.CertificateLife,
		before: before,
		actor:  fmt.Sprintf("identity:%.200s", safetext.Visible(id.Subject)),
		detail: fmt.Sprintf(" by %s, issuer %.300q, subject %.500q", id.Rule, id.Issuer, id.Subject),
		fields: []zap.Field{zap.String("rule", id.Rule), zap.String("issuer", id.Issuer), zap.String("subject", id.Subject)},
	}, err
}

func (c *Coordinator) spendJoinToken(ctx context.Context, token, node string) (admission, error) {
	tokens, err := c.cfg.Store.JoinTokens(ctx)
	if err != nil {
		return admission{}, err
	}
	hash := join.HashToken(token)
	i := slices.IndexFunc(tokens, func(t store.JoinToken) bool { return t.Hash == hash })
	if i < 0 {
		return admission{}, refuseJoinToken()
	}
	if err := join.CheckTokenAllows(token, node); err != nil {
		return admission{}, err
	}
	if err := c.cfg.JoinRules.CheckNotReserved(node, tokens[i].Tenants); err != nil {
		return admission{}, err
	}
	before, err := c.checkNodeMayEnrol(ctx, node, tokens[i].Tenants)
	if err != nil {
		return admission{}, err
	}
	spent, err := c.cfg.Engine.Restrictions().SpendJoinToken(ctx, hash)
	if errors.Is(err, store.ErrTokenRefused) {
		err = refuseJoinToken()
	}
	return admission{
		node:   identity.Node{Name: node, Tenants: spent.Tenants},
		before: before,
		actor:  "token:" + spent.Fingerprint(),
		fields: []zap.Field{zap.String("token", spent.Fingerprint())},
	}, err
}

func refuseJoinToken() error {
	return join.Refusef("join token unknown, spent or expired; give a new one to `forgeyard-sidecar init`, or write it into join_token_file. " +
		"An administrator creates it with: forgeyard token create --tenant TENANT")
}

// reportRefusedToken logs only what a trusted issuer has signed, so that strangers cannot fill the log.
func (c *Coordinator) reportRefusedToken(node string, err error) {
	refused, ok := errors.AsType[*join.RefusedError](err)
	if !ok {
		return
	}
	c.metrics.enrolRefused.Inc()
	if refused.Signed {
		c.cfg.Log.Warn("enrolment refused", zap.String("node", node), zap.Error(err))
	}
}

// checkNodeMayEnrol returns the record of a node that wants to enrol. Within a tenant a name means one
// node: a token for other tenants than it has makes no second one, and does not take its place.
func (c *Coordinator) checkNodeMayEnrol(ctx context.Context, name string, tenants []string) (store.Node, error) {
	named, err := c.cfg.Store.Named(ctx, name)
	if err != nil {
		return store.Node{}, err
	}
	var before store.Node
	for _, n := range named {
		switch {
		case !lease.SameNode(n.Tenants, tenants):
		case n.State == store.NodeRevoked:
			return n, fmt.Errorf("%w: %s. An administrator admits it again with: forgeyard nodes restore %s --reason TEXT", ErrNodeRevoked, n.Refuses(store.Certificate{}), name)
		case n.Of(tenants):
			before = n
		case n.State == store.NodeAdmitted && len(n.Tenants) > 0:
			return n, fmt.Errorf("%w: node %s has other tenants than this token; remove that node first, or choose another name", ErrNameTaken, name)
		}
	}
	return before, nil
}

func (c *Coordinator) recordEnrolment(ctx context.Context, a admission) error {
	detail := "for " + strings.Join(a.node.Tenants, ", ") + a.detail
	if end := a.before.Certificate.ExpiresAt; end.After(c.cfg.Clock.Now()) {
		detail += "; it has a certificate until " + timetext.Format(end.UTC())
	}
	err := c.cfg.Store.Record(ctx, lease.Audit{Actor: a.actor, Action: auditaction.NodeEnrolled, Node: a.node.Name, Reason: detail})
	if err != nil {
		return fmt.Errorf("record enrolment: %w", err)
	}
	c.cfg.Log.Info("node enrolled", append([]zap.Field{zap.String("node", a.node.Name), zap.Strings("tenants", a.node.Tenants)}, a.fields...)...)
	return nil
}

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
	return fmt.Errorf("%w: the certificate of node %s expired on %s; enrol the node again", ErrCertificateExpired, caller.Node, timetext.Format(end.UTC()))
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
