package people

import (
	"context"
	"fmt"
	"strings"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/fold"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
)

// KeyQuery selects idempotency records. Zero fields select everything.
type KeyQuery struct {
	State     idempotency.State
	Operation string
	Limit     int // 0: 1000; at most 10000
}

// Keys lists idempotency records of a person's tenants, as time has made them.
func (c *Coordinator) Keys(ctx context.Context, p access.Person, q KeyQuery) ([]idempotency.Record, error) {
	if err := mayRead(p); err != nil {
		return nil, err
	}
	states, err := storedStates(q.State)
	if err != nil {
		return nil, err
	}
	if err := input.OptionalName("operation", q.Operation); err != nil {
		return nil, err
	}
	owners, err := c.sessions(ctx)
	if err != nil {
		return nil, err
	}
	tenants := p.Tenants
	if p.Sees(access.AllTenants) {
		tenants = []string{""}
	}
	f := c.core.Facts(c.cfg.Engine.StoreNow())
	if left := c.cfg.Engine.History().Pause; left > 0 { // of a time pause, in which nobody counts as lost too early
		f.Pause = lease.Pause{Elapsed: c.cfg.MaxTTL + c.cfg.LockDelay - left}
	}
	var out []idempotency.Record
	for _, tenant := range tenants {
		found, err := c.cfg.Store.Keys(ctx, store.KeyFilter{Tenant: tenant, Operation: q.Operation, States: states, Limit: coordinator.MaxRows})
		if err != nil {
			return nil, err
		}
		for _, rec := range found {
			rec = idempotency.At(f, rec, owners[rec.Session])
			if q.State == "" || rec.State == q.State {
				out = append(out, rec)
			}
		}
	}
	return out[:min(len(out), atMost(q.Limit))], nil
}

// storedStates are those in which records can be stored that are in state s: that an
// owner is lost is written down by the next one who asks.
func storedStates(s idempotency.State) ([]idempotency.State, error) {
	known := []idempotency.State{idempotency.InProgress, idempotency.Succeeded, idempotency.FailedTerminal, idempotency.Unknown}
	switch s {
	case "":
		return nil, nil
	case idempotency.Unknown:
		return []idempotency.State{idempotency.InProgress, idempotency.Unknown}, nil
	}
	return []idempotency.State{s}, input.OneOf("state", s, known)
}

// KeyFinding is what a person saw of an execution whose outcome is unknown.
type KeyFinding struct {
	Attempt string
	Outcome idempotency.Outcome
	Seen    string
	Rerun   bool // nothing has happened, and a repeat may execute
}

// ResolveKey makes what a person saw the outcome. It needs the right to reconcile.
func (c *Coordinator) ResolveKey(ctx context.Context, p access.Person, found KeyFinding) (idempotency.Answer, error) {
	if err := p.May(access.ForceRelease); err != nil {
		return idempotency.Answer{}, err
	}
	found.Seen = strings.TrimSpace(found.Seen)
	if err := input.Text("seen", found.Seen, input.MaxReason); err != nil {
		return idempotency.Answer{}, err
	}
	rec, err := c.attempt(ctx, p, found.Attempt)
	if err != nil {
		return idempotency.Answer{}, err
	}
	r, err := c.cfg.Engine.Do(ctx, fold.Command{Action: fold.ResolveKey(c.core.KeyPolicy(rec.Name), idempotency.ResolveRequest{
		Name: rec.Name, Attempt: found.Attempt, Actor: p.Principal(), Outcome: found.Outcome, Seen: found.Seen, Rerun: found.Rerun,
	})})
	if err == nil {
		c.cfg.Log.Warn("idempotency key resolved", zap.Stringer("key", rec.Name), zap.String("attempt", found.Attempt),
			zap.String("actor", p.Principal()), zap.String("reason", found.Seen), zap.String("state", string(r.Key.Code)), zap.String("detail", r.Key.Detail))
	}
	return r.Key, err
}

// attempt finds the record of an attempt for a person. One of a tenant that is not
// the person's looks like none.
func (c *Coordinator) attempt(ctx context.Context, p access.Person, id string) (idempotency.Record, error) {
	if err := input.ULID("attempt", id); err != nil {
		return idempotency.Record{}, err
	}
	found, err := c.cfg.Store.Keys(ctx, store.KeyFilter{Attempt: id})
	if err != nil {
		return idempotency.Record{}, err
	}
	for _, rec := range found {
		if p.Sees(rec.Name.Tenant) {
			return rec, nil
		}
	}
	return idempotency.Record{}, fmt.Errorf("attempt %s: %w: a newer attempt replaced it, it was deleted, or you cannot see its tenant", id, coordinator.ErrNotFound)
}
