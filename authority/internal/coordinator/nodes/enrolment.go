package nodes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/join"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/identity"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/plaintext"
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
		node: identity.Node{Name: node, Tenants: id.Tenants, RenewsByToken: true}, life: id.CertificateLife, before: before,
		actor:  fmt.Sprintf("identity:%.200s", plaintext.Visible(id.Subject)),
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
	spent, err := c.cfg.Engine.SpendJoinToken(ctx, hash)
	if errors.Is(err, store.ErrTokenRefused) {
		err = refuseJoinToken()
	}
	return admission{
		node: identity.Node{Name: node, Tenants: spent.Tenants}, before: before,
		actor: "token:" + spent.Fingerprint(), fields: []zap.Field{zap.String("token", spent.Fingerprint())},
	}, err
}

func refuseJoinToken() error {
	return join.Refusef("join token unknown, spent or expired; write a new one into join_token_file. An administrator creates it with: forgeyard token create --tenant TENANT")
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
		detail += "; it has a certificate until " + end.Format(time.RFC3339)
	}
	err := c.cfg.Store.Record(ctx, lease.Audit{Actor: a.actor, Action: "node-enrolled", Node: a.node.Name, Reason: detail})
	if err != nil {
		return fmt.Errorf("record enrolment: %w", err)
	}
	c.cfg.Log.Info("node enrolled", append([]zap.Field{zap.String("node", a.node.Name), zap.Strings("tenants", a.node.Tenants)}, a.fields...)...)
	return nil
}
