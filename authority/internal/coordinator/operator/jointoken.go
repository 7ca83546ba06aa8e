package operator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/auth/join"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// Bounds of join tokens. One token can serve all pods of a cluster for a year.
const (
	maxTokenUses  = 100_000_000
	maxTokenValid = 366 * 24 * time.Hour
	maxTokenNodes = 16
	defaultValid  = time.Hour
)

// CreateJoinToken makes a token with which nodes enrol for tenants. Its text is returned once and
// stored as a hash only.
func (c *Coordinator) CreateJoinToken(ctx context.Context, p access.Operator, tenants []string, uses int, valid time.Duration) (text, fingerprint string, err error) {
	return c.CreateJoinTokenForNodes(ctx, p, tenants, nil, uses, valid)
}

// CreateJoinTokenForNodes is CreateJoinToken for the names that match nodes, or for all if that is empty.
func (c *Coordinator) CreateJoinTokenForNodes(ctx context.Context, p access.Operator, tenants, nodes []string, uses int, valid time.Duration) (text, fingerprint string, err error) {
	if err := checkAdminOfAnyTenant(p); err != nil {
		return "", "", err
	}
	if uses == 0 {
		uses = 1
	}
	if valid == 0 {
		valid = defaultValid
	}
	if err := checkJoinTokenRequest(p, tenants, uses, valid); err != nil {
		return "", "", err
	}
	if err := checkNodePatterns(nodes); err != nil {
		return "", "", err
	}
	text = join.NewToken(nodes)
	t := store.JoinToken{
		Hash:      join.HashToken(text),
		Tenants:   tenants,
		UsesLeft:  uses,
		ExpiresAt: c.cfg.Engine.StoreNow().Add(valid),
		MadeBy:    p.Principal(),
	}
	if err := c.cfg.Store.PutJoinToken(ctx, t); err != nil {
		return "", "", fmt.Errorf("store join token: %w", err)
	}
	usesText := fmt.Sprintf("%d uses", uses)
	if uses == 1 {
		usesText = "1 use"
	}
	detail := fmt.Sprintf("token %s for %s, %s, valid for %s", t.Fingerprint(), strings.Join(tenants, ", "), usesText, timetext.InDays(valid))
	if len(nodes) > 0 {
		detail += ", for the nodes " + strings.Join(nodes, ", ")
	}
	return text, t.Fingerprint(), c.auditJoinToken(ctx, p, auditaction.JoinTokenMade, detail)
}

func (c *Coordinator) auditJoinToken(ctx context.Context, p access.Operator, action, detail string) error {
	if err := c.cfg.Store.Record(ctx, lease.Audit{Actor: p.Principal(), Action: action, Reason: detail}); err != nil {
		return fmt.Errorf("record: %w", err)
	}
	c.cfg.Log.Info(action, zap.String("actor", p.Principal()), zap.String("detail", detail))
	return nil
}

// JoinTokens lists the tokens for the tenants that the user administers, newest first.
// Those that are spent or expired are kept for a while.
func (c *Coordinator) JoinTokens(ctx context.Context, p access.Operator) ([]store.JoinToken, error) {
	if err := checkAdminOfAnyTenant(p); err != nil {
		return nil, err
	}
	all, err := c.cfg.Store.JoinTokens(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(t store.JoinToken) bool { return checkAdminOfTenants(p, t.Tenants) != nil }), nil
}

// RevokeJoinToken invalidates a token. The nodes that joined with it stay.
func (c *Coordinator) RevokeJoinToken(ctx context.Context, p access.Operator, fingerprint string) error {
	mine, err := c.JoinTokens(ctx, p)
	if err != nil {
		return err
	}
	for _, t := range mine {
		if t.Fingerprint() != fingerprint {
			continue
		}
		if err := c.cfg.Engine.Restrictions().RevokeJoinToken(ctx, t); err != nil {
			return err
		}
		return c.auditJoinToken(ctx, p, auditaction.JoinTokenRevoked, "token "+fingerprint)
	}
	return c.checkTokenRevokedBefore(ctx, p, fingerprint)
}

// maxRetriedRevocations is how many of an operator's latest revocations can be retried.
const maxRetriedRevocations = 100

// checkTokenRevokedBefore lets the retry of a revocation succeed. Only the audit log knows the token
// by then, and only the operator who has revoked it may learn that it existed.
func (c *Coordinator) checkTokenRevokedBefore(ctx context.Context, p access.Operator, fingerprint string) error {
	own := store.AuditFilter{On: new(""), Actor: p.Principal(), Actions: []string{auditaction.JoinTokenRevoked}}
	lines, err := c.cfg.Store.FindAudit(ctx, own, nil, maxRetriedRevocations)
	if err != nil || slices.ContainsFunc(lines, func(l store.AuditLine) bool { return l.Reason == "token "+fingerprint }) {
		return err
	}
	return fmt.Errorf("join token %s: %w", input.Clip(fingerprint), coordinator.ErrNotFound)
}

func checkNodePatterns(nodes []string) error {
	if len(nodes) > maxTokenNodes {
		return &input.Error{Field: "nodes", Value: fmt.Sprint(len(nodes)), Problem: fmt.Sprintf("must be at most %d names; write * for any run of characters", maxTokenNodes)}
	}
	for _, pattern := range nodes {
		if access.CheckNodePattern(pattern) != "" {
			return &input.Error{Field: "nodes", Value: input.Clip(pattern), Problem: "must be the name of a node, with * for any run of characters, for example runner-*"}
		}
	}
	return nil
}

func checkJoinTokenRequest(p access.Operator, tenants []string, uses int, valid time.Duration) error {
	if len(tenants) == 0 {
		return &input.Error{Field: "tenants", Problem: "must name at least one tenant"}
	}
	for _, t := range tenants {
		if _, err := scope.New(t, scope.Custom, "x"); err != nil {
			return &input.Error{Field: "tenants", Value: input.Clip(t), Problem: "must be the name of a tenant"}
		}
		if !p.Sees(t) {
			return &input.Error{Field: "tenants", Value: input.Clip(t), Problem: "must be a tenant that you can see"}
		}
	}
	if err := checkAdminOfTenants(p, tenants); err != nil {
		return err
	}
	if uses < 1 || uses > maxTokenUses {
		return &input.Error{Field: "uses", Value: fmt.Sprint(uses), Problem: fmt.Sprintf("must be 1 to %d", maxTokenUses)}
	}
	if valid < 0 || valid > maxTokenValid {
		return &input.Error{Field: "valid_for", Value: timetext.Short(valid), Problem: "must be above 0 and at most " + timetext.Short(maxTokenValid)}
	}
	return nil
}

// JoinTokenPage returns a page of JoinTokens, or all of them if r names no limit.
func (c *Coordinator) JoinTokenPage(ctx context.Context, p access.Operator, r page.Request) (page.Of[store.JoinToken], error) {
	all, err := c.JoinTokens(ctx, p)
	if err != nil {
		return page.Of[store.JoinToken]{}, err
	}
	key := func(t store.JoinToken) store.Cursor { return store.Cursor{At: t.MadeAt, ID: t.Fingerprint()} }
	return page.Slice(page.Named("join-tokens"), r.Within(0, coordinator.MaxRows), all, key, compareNewestFirst)
}

func compareNewestFirst(a, b store.Cursor) int {
	return cmp.Or(b.At.Compare(a.At), cmp.Compare(b.ID, a.ID))
}
