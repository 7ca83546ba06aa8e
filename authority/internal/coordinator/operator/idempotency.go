package operator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

// KeyQuery selects idempotency records. Zero fields select everything.
type KeyQuery struct {
	State     idempotency.State
	Operation string
	Tenant    string

	Page page.Request `json:"-"` // 1000 rows unless it names a limit; at most 10000
}

// Keys returns a page of idempotency records, in their present state. Those without an outcome come
// first, and each part starts with the newest. A record belongs to a tenant and to no scope, so the
// user must read its whole tenant.
func (c *Coordinator) Keys(ctx context.Context, p access.Operator, q KeyQuery) (none page.Of[idempotency.Record], _ error) {
	states, err := storedStatesFor(q.State)
	pg, errPage := c.parsePageRequest(page.Named("idempotency", q), q.Page)
	if err := cmp.Or(checkReadRole(p), err, input.CheckOptionalName("operation", q.Operation), checkOptionalTenant(q.Tenant), errPage); err != nil {
		return none, err
	}
	current, err := c.newKeyStateResolver(ctx)
	if err != nil {
		return none, err
	}
	f := store.KeyFilter{Tenant: q.Tenant, Tenants: fullyReadableTenants(p), Operation: q.Operation, States: states}
	if f.Open() {
		return c.listOpenKeys(ctx, f, q, current)
	}
	f.AsOf = pg.asOf
	f.After = pg.after
	f.Limit = pg.storeLimit()
	rows, err := c.cfg.Store.Keys(ctx, f)
	if err != nil {
		return none, err
	}
	found, err := pg.buildPage(ctx, rows, f.Cursor, func(ctx context.Context, most int) (int, error) {
		f.MaxCount = most
		return c.cfg.Store.CountKeys(ctx, f)
	})
	return found.Map(current), err
}

// listOpenKeys pages the records in progress, or the unknown ones. Only the sessions of their owners
// tell these apart, so it reads all records without an outcome.
func (c *Coordinator) listOpenKeys(ctx context.Context, f store.KeyFilter, q KeyQuery, current func(idempotency.Record) idempotency.Record) (page.Of[idempotency.Record], error) {
	rows, err := c.cfg.Store.Keys(ctx, f)
	if err != nil {
		return page.Of[idempotency.Record]{}, err
	}
	for i, rec := range rows {
		rows[i] = current(rec)
	}
	rows = slices.DeleteFunc(rows, func(rec idempotency.Record) bool { return rec.State != q.State })
	key := func(rec idempotency.Record) store.Cursor {
		return store.Cursor{At: rec.BegunAt, ID: rec.Attempt + rec.Name.String()}
	}
	return page.Slice(page.Named("idempotency", q), q.Page.Within(defaultPageSize, coordinator.MaxRows), rows, key, compareNewestFirst)
}

// newKeyStateResolver returns a function that brings a stored record up to date, as the next caller
// would find it.
func (c *Coordinator) newKeyStateResolver(ctx context.Context) (func(idempotency.Record) idempotency.Record, error) {
	owners, err := c.sessionsByID(ctx)
	f := c.core.Facts(c.cfg.Engine.StoreNow())
	if left := c.cfg.Engine.History().Pause; left > 0 { // of an expiry pause, during which no owner counts as lost too early
		f.Pause = lease.Pause{Elapsed: c.cfg.MaxTTL + c.cfg.LockDelay - left}
	}
	return func(rec idempotency.Record) idempotency.Record { return idempotency.At(f, rec, owners[rec.Session]) }, err
}

// fullyReadableTenants lists the tenants of which the user reads every scope. It is nil for all tenants.
func fullyReadableTenants(p access.Operator) []string {
	if p.MayOn(access.Read, access.AllTenants) == nil {
		return nil
	}
	return append([]string{}, slices.DeleteFunc(p.TenantsWith(access.Read), func(t string) bool { return p.MayOn(access.Read, access.WholeTenant(t)) != nil })...)
}

// storedStatesFor returns the stored states of records that are in state s now. The loss of an
// owner is stored only by the next request for the key.
func storedStatesFor(s idempotency.State) ([]idempotency.State, error) {
	known := []idempotency.State{idempotency.InProgress, idempotency.Succeeded, idempotency.FailedTerminal, idempotency.Unknown}
	switch s {
	case "":
		return nil, nil
	case idempotency.Unknown:
		return []idempotency.State{idempotency.InProgress, idempotency.Unknown}, nil
	}
	return []idempotency.State{s}, input.CheckOneOf("state", s, known)
}

// KeyFinding is what a user saw of an execution whose outcome is unknown.
type KeyFinding struct {
	Attempt string
	Outcome idempotency.Outcome
	Seen    string
	Rerun   bool // nothing has happened, and a retry may execute
}

func (k KeyFinding) toResolveRequest(p access.Operator, rec idempotency.Record) idempotency.ResolveRequest {
	return idempotency.ResolveRequest{Name: rec.Name, Attempt: rec.Attempt, Actor: p.Principal(), Outcome: k.Outcome, Seen: k.Seen, Rerun: k.Rerun}
}

// ResolveKey records the outcome that an operator has observed. It needs the right to reconcile.
func (c *Coordinator) ResolveKey(ctx context.Context, p access.Operator, found KeyFinding) (idempotency.Answer, error) {
	if err := p.May(access.ForceRelease); err != nil {
		return idempotency.Answer{}, err
	}
	found.Seen = strings.TrimSpace(found.Seen)
	if err := input.CheckText("seen", found.Seen, input.MaxReason); err != nil {
		return idempotency.Answer{}, err
	}
	rec, err := c.findAttemptWithRole(ctx, p, access.ForceRelease, found.Attempt)
	if err != nil {
		return idempotency.Answer{}, err
	}
	r, err := c.cfg.Engine.Do(ctx, decide.Command{Action: decide.ResolveKey(c.core.KeyPolicy(rec.Name), found.toResolveRequest(p, rec))})
	if err == nil {
		r.Key, err = c.explainUnstoredKey(ctx, p, found, r.Key)
	}
	if err == nil {
		c.cfg.Log.Warn("idempotency key resolved", zap.Stringer("key", rec.Name), zap.String("attempt", found.Attempt),
			zap.String("actor", p.Principal()), zap.String("reason", found.Seen), zap.String("state", string(r.Key.Code)), zap.String("detail", r.Key.Detail))
	}
	return r.Key, err
}

// explainUnstoredKey adds who has stored the outcome, unless this request has. It writes a contradiction to
// the audit log.
func (c *Coordinator) explainUnstoredKey(ctx context.Context, p access.Operator, found KeyFinding, a idempotency.Answer) (idempotency.Answer, error) {
	isKnown := a.Reason == lease.Unchanged || a.Code == idempotency.NotUnknown
	if !isKnown || a.Record.State == idempotency.InProgress {
		return a, nil
	}
	rec := *a.Record
	by, outcome, stored := describeKeyOutcome(rec)
	stored = ViewOf(p).Text(stored)
	if a.Reason != lease.OutcomeConflict {
		a.Detail = lease.AppendSentence("the outcome is known already"+lease.TextNotRecorded, stored)
		return a, nil
	}
	said := formatKeyOutcome(found.Outcome.State, found.Outcome.Ref, found.Rerun)
	a.Detail = coordinator.ConflictDetail(said, stored)
	return a, c.core.RecordConflict(ctx, lease.Audit{
		Actor:  p.Principal(),
		Action: auditaction.IdempotencyContradicted,
		Scope:  rec.Name.String(),
		Node:   rec.Node,
		Reason: fmt.Sprintf("attempt %s %s: %s. But %s has recorded %s", rec.Attempt, said, found.Seen, by, outcome),
	})
}

// describeKeyOutcome returns who has stored which outcome, and a sentence that says so.
func describeKeyOutcome(rec idempotency.Record) (by, outcome, sentence string) {
	r := rec.Resolution
	if r == nil {
		by = "node " + rec.Node
		outcome = formatKeyOutcome(rec.State, rec.Ref, false)
		return by, outcome, by + " reported the outcome " + outcome
	}
	by = coordinator.ActorName(r.By)
	outcome = formatKeyOutcome(rec.State, rec.Ref, r.Rerun)
	return by, outcome, lease.DescribeDecision(by, "recorded the outcome "+outcome, r.At, r.Seen)
}

// formatKeyOutcome uses the words of `forgeyard idempotency resolve --outcome`.
func formatKeyOutcome(state idempotency.State, ref string, rerun bool) string {
	word := "failed"
	switch {
	case state == idempotency.Succeeded:
		word = "succeeded"
	case rerun:
		word = "not-executed"
	}
	if ref == "" {
		return word
	}
	return fmt.Sprintf("%s with the result %q", word, ref)
}

// findReadableAttempt finds the record of an attempt for a user who reads its tenant.
func (c *Coordinator) findReadableAttempt(ctx context.Context, p access.Operator, id string) (idempotency.Record, error) {
	return c.findAttemptWithRole(ctx, p, access.Read, id)
}

// findAttemptWithRole finds the record of an attempt for a user with the role on its whole tenant. One
// that the user can neither read nor act on looks like none.
func (c *Coordinator) findAttemptWithRole(ctx context.Context, p access.Operator, role access.Role, id string) (idempotency.Record, error) {
	if err := input.CheckULID("attempt", id); err != nil {
		return idempotency.Record{}, err
	}
	found, err := c.cfg.Store.Keys(ctx, store.KeyFilter{Attempt: id})
	if upper := strings.ToUpper(id); err == nil && len(found) == 0 && upper != id { // a caller may also choose one in lower case
		found, err = c.cfg.Store.Keys(ctx, store.KeyFilter{Attempt: upper})
	}
	if err != nil {
		return idempotency.Record{}, err
	}
	refusal := fmt.Errorf("attempt %s: %w: a newer attempt replaced it, it was deleted, or you cannot see its tenant", id, coordinator.ErrNotFound)
	for _, rec := range found {
		refusal = checkRoleOrHide(p, role, access.WholeTenant(rec.Name.Tenant), refusal)
		if refusal == nil {
			return rec, nil
		}
	}
	return idempotency.Record{}, refusal
}
