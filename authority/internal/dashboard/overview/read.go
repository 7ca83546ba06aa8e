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
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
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
	expired []store.AuditLine // of the leases that have expired lately. They are read only while a node is silent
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
	var errs [4]error
	keys, err := w.coordinator.Keys(ctx, readerOfAllTenants(), operator.KeyQuery{State: idempotency.Unknown, Page: page.Request{Limit: coordinator.MaxRows}})
	r.keys, errs[0] = keys.Rows, err
	r.pending, errs[1] = w.coordinator.PendingForceReleases(ctx, readerOfAllTenants(), "")
	r.nodes, errs[2] = w.coordinator.Fleet(ctx, readerOfAllTenants()) // last, so that no renewal looks older than it is
	r.now = w.coordinator.StoreNow()
	errs[3] = w.readExpiredLeases(ctx, r)
	if err := errors.Join(errs[:]...); err != nil {
		return nil, fmt.Errorf("read the overview: %w", err)
	}
	return r, nil
}

// readExpiredLeases reads the audit log from the last renewal of the nodes that have lately fallen silent.
func (w *Watcher) readExpiredLeases(ctx context.Context, r *records) (err error) {
	since := r.now
	for _, n := range r.nodes {
		if health := n.Health(r.now); isLatelySilent(health) {
			since = clock.PickEarlier(since, r.now.Add(-health.RenewedAgo))
		}
	}
	if since.Before(r.now) {
		filter := store.AuditFilter{Since: since, Actions: []string{auditaction.LeaseEnded(lease.Expired)}}
		r.expired, err = w.store.FindAudit(ctx, filter, nil, coordinator.MaxRows)
	}
	return err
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
