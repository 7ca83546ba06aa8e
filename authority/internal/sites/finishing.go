package sites

import (
	"context"
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// handoverStartSlack covers the time between the start of a handover and its commit. During that time,
// requests with a new idempotency key can still begin.
const handoverStartSlack = 10 * time.Second

// promoteFinishingRequests moves the waiting requests that holders need for their work to the front of their
// queues, because a handover waits for these holders (S7).
func (t *maintenanceRound) promoteFinishingRequests(ctx context.Context) error {
	waiting, held, err := t.replica.Store.Ring(ctx)
	if err != nil {
		return fmt.Errorf("list the waiting requests of holders: %w", err)
	}
	underKeys, err := t.listRequestsUnderKeys(ctx)
	if err != nil {
		return err
	}
	return t.runCommands(ctx, decide.PromoteFinishing(t.domains, t.core.Inventory(), waiting, underKeys, held))
}

// listRequestsUnderKeys lists the waiting requests that the work under an idempotency key may need, if a
// handover waits for that work. A key records no lineage, so every waiting request of its session counts.
//
// Keys that were begun after the start of the handover are ignored. They belong to holders of leases, and
// a busy node could keep the handover open for ever with them.
func (t *maintenanceRound) listRequestsUnderKeys(ctx context.Context) (out []waitqueue.Waiter, _ error) {
	open, err := t.listOpenKeys(ctx) // after an error open is empty, and the last line returns err
	listed := map[string]bool{}
	for _, r := range open {
		h := t.domains.Of(string(domain.OfTenant(r.Name.Tenant))).Handover
		if h.To == "" || listed[r.Session] {
			continue
		}
		begunAfterHandover := r.BegunAt.After(h.Move.At.Add(handoverStartSlack))
		if r.State != idempotency.InProgress || begunAfterHandover {
			continue
		}
		listed[r.Session] = true
		ofNode, err := t.replica.Store.Waiters(ctx, store.WaiterFilter{Node: r.Node})
		if err != nil {
			return nil, fmt.Errorf("list the waiting requests of node %s: %w", r.Node, err)
		}
		for _, w := range ofNode {
			if w.Session == r.Session {
				out = append(out, w)
			}
		}
	}
	return out, err
}
