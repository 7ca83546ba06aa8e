package overview

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// records is everything that is alive, of all tenants.
type records struct {
	now     time.Time
	scopes  *operator.ScopeSet
	nodes   []operator.NodeRow
	calls   []lease.Evidence
	keys    []idempotency.Record
	pending []lease.PendingForce
	faults  []operator.DeviceFault
}

func readerOfAllTenants() access.Operator {
	return access.Operator{Roles: []access.Role{access.Read}, Tenants: []string{access.AllTenants}}
}

func (w *Watcher) readRecords(ctx context.Context) (r *records, err error) {
	r = &records{}
	r.scopes, r.calls, err = w.coordinator.ReadLiveScopes(ctx)
	if err != nil { // the other reads would wait for the unreachable store too
		return nil, fmt.Errorf("read the overview: %w", err)
	}
	r.faults = r.scopes.ListDeviceFaults()
	var errs [3]error
	keys, err := w.coordinator.Keys(ctx, readerOfAllTenants(), operator.KeyQuery{State: idempotency.Unknown, Page: page.Request{Limit: coordinator.MaxRows}})
	r.keys, errs[0] = keys.Rows, err
	r.pending, errs[1] = w.coordinator.PendingForceReleases(ctx, readerOfAllTenants(), "")
	r.nodes, errs[2] = w.coordinator.Fleet(ctx, readerOfAllTenants()) // last, so that no renewal looks older than it is
	r.now = w.coordinator.StoreNow()
	if err := errors.Join(errs[:]...); err != nil {
		return nil, fmt.Errorf("read the overview: %w", err)
	}
	return r, nil
}

// Usual reads the usual durations for the rows of one page. A Board knows them only for the most urgent scopes.
func (w *Watcher) Usual(ctx context.Context, b *Board, rows []*Held) (map[scope.Scope]coordinator.Usual, error) {
	var scopes []scope.Scope
	for _, h := range rows {
		if !slices.Contains(scopes, h.Of.Scope) {
			scopes = append(scopes, h.Of.Scope)
		}
	}
	latest, err := w.coordinator.ReadLatestLeases(ctx, b.records.scopes, scopes)
	usual := map[scope.Scope]coordinator.Usual{}
	for s, leases := range latest {
		usual[s] = coordinator.UsualDuration(leases)
	}
	return usual, err
}
