package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// DataLoss returns the last data loss, or nil. Only a registration begins one, and afterwards it awaits fewer
// and fewer tenants. So a transaction need not read it: an outdated value only closes too much.
func (e *Engine) DataLoss() *lease.DataLoss {
	e.history.mu.Lock()
	defer e.history.mu.Unlock()
	return e.history.dataLoss
}

// RefreshDataLoss reads which tenants are still awaited, because another replica may have got the last
// report. It reads nothing if none is.
func (e *Engine) RefreshDataLoss(ctx context.Context) error {
	if !e.DataLoss().IsOpen() {
		return nil
	}
	d, err := e.store.ReadDataLoss(ctx)
	if err != nil {
		return fmt.Errorf("read the last data loss: %w", err)
	}
	e.applyDataLossUpdate(d)
	return nil
}

// NarrowDataLoss stores that only these tenants have nodes that must still report on d.
func (e *Engine) NarrowDataLoss(ctx context.Context, d lease.DataLoss, tenants []string) error {
	d.AllTenants, d.Tenants = false, tenants
	if err := e.store.UpdateDataLoss(ctx, d); err != nil {
		return fmt.Errorf("store which tenants have reported: %w", err)
	}
	e.applyDataLossUpdate(&d)
	return nil
}

// EndManualRecovery stores that the scopes which d closes need no operator any more.
func (e *Engine) EndManualRecovery(ctx context.Context, d lease.DataLoss) error {
	d.NeedsOperator = false
	d.EndedAt = e.StoreNow().UTC().Truncate(time.Microsecond)
	if err := e.store.UpdateDataLoss(ctx, d); err != nil {
		return fmt.Errorf("end the recovery: %w", err)
	}
	if err := e.Renew(ctx); err != nil { // Renew detects another data loss, after which the update changes nothing
		return err
	}
	if err := e.RefreshDataLoss(ctx); err != nil {
		return err
	}
	if e.DataLoss().IsManual() {
		return fmt.Errorf("%w: the database has lost data again, so the recovery has not ended", store.ErrConflict)
	}
	return nil
}

// applyDataLossUpdate applies d only if it is about the data loss that the last registration has found.
func (e *Engine) applyDataLossUpdate(d *lease.DataLoss) {
	h := &e.history
	h.mu.Lock()
	defer h.mu.Unlock()
	if d != nil && h.dataLoss != nil && d.At.Equal(h.dataLoss.At) {
		h.dataLoss = d
	}
}

// longestCutOff is how long a node may be silent and still be expected back. The commits that a failover has
// lost can contain its return, and a grant to it.
const longestCutOff = 10 * time.Minute

// findDeadNodeCutoff returns the time before which a session must have expired, so that a short data loss does
// not wait for its node. It returns zero if every node is awaited.
func (e *Engine) findDeadNodeCutoff(storedUntil time.Time) time.Time {
	if storedUntil.IsZero() {
		return time.Time{}
	}
	if e.wasClockSteppedLately() { // the sessions of live nodes look expired until they are renewed
		return time.Time{}
	}
	return storedUntil.Add(-longestCutOff)
}

func shortLossOf(d *lease.DataLoss) ShortLoss {
	if d == nil || d.StoredUntil.IsZero() {
		return ShortLoss{}
	}
	return ShortLoss{At: d.At, StoredUntil: d.StoredUntil}
}
