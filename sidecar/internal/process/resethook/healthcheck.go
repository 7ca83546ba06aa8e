package resethook

import (
	"context"
	"slices"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// maxChecks bounds the health checks that one hook runs at once on this node.
const maxChecks = 4

// healthChecker runs one hook on the devices that nobody was granted for a whole interval. A check is a
// grant too, so the other nodes leave a device to the one that has checked it last.
type healthChecker struct {
	*Runner
	hooks     []Hook
	hook      int             // its index in hooks
	schedule  context.Context // ends when the hooks are replaced; no check starts after that
	authority Authority
	keeper    Keeper
	taken     *scopeSet
	epochs    map[scope.Scope]epoch.Epoch // as the last round has left them
}

// runRounds blocks until its schedule ends. The interval begins at the end of a round, so slow checks never follow each other.
func (h *healthChecker) runRounds(ctx context.Context) {
	for {
		h.runRound(ctx)
		if clock.Wait(h.schedule, h.cfg.Clock, h.hooks[h.hook].Every) != nil {
			return
		}
	}
}

// runRound checks the devices that are due, in batches of the size that the authority allows.
func (h *healthChecker) runRound(ctx context.Context) {
	idle, mayCheck, err := h.listIdleDevices(ctx)
	if err != nil {
		return
	}
	due := keepUnchanged(idle, h.epochs)
	h.epochs = indexEpochs(idle)
	for len(due) > 0 {
		size := min(mayCheck, len(due))
		h.checkBatch(ctx, due[:size])
		due = due[size:]
		if len(due) == 0 {
			return
		}
		if size == 0 { // other nodes are checking
			pause := max(pollInterval, h.hooks[h.hook].Every/10)
			if clock.Wait(h.schedule, h.cfg.Clock, pause) != nil {
				return
			}
		}
		if idle, mayCheck, err = h.listIdleDevices(ctx); err != nil {
			return
		}
		due = keepUnchanged(due, indexEpochs(idle))
	}
}

// listIdleDevices leaves out the devices that an earlier hook matches.
func (h *healthChecker) listIdleDevices(ctx context.Context) (idle []lease.Record, mayCheck int, err error) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	idle, mayCheck, err = h.authority.ListIdleDevices(ctx, h.hooks[h.hook].Match.String())
	if err != nil {
		h.cfg.Log.Debug("ask for idle devices", zap.String("node", h.cfg.Node), zap.Error(err))
		return nil, 0, err
	}
	return slices.DeleteFunc(idle, func(r lease.Record) bool { return findHookIndex(h.hooks, r.Scope) != h.hook }), mayCheck, nil
}

// checkBatch blocks until the checks have ended. It records their epochs: its own check is no use of a device.
func (h *healthChecker) checkBatch(ctx context.Context, batch []lease.Record) {
	var checks errgroup.Group
	checks.SetLimit(maxChecks)
	granted := make([]epoch.Epoch, len(batch))
	for i, r := range batch {
		checks.Go(func() error {
			if h.schedule.Err() == nil && h.taken.addScope(r.Scope) {
				defer h.taken.remove(r.Scope)
				granted[i] = h.acquireAndReset(ctx, h.keeper, node.ScopeRequest{Scope: r.Scope, Expected: &r.Epoch})
			}
			return nil
		})
	}
	_ = checks.Wait() // none fails
	for i, r := range batch {
		if granted[i] != 0 {
			h.epochs[r.Scope] = granted[i]
		}
	}
}

func indexEpochs(records []lease.Record) map[scope.Scope]epoch.Epoch {
	out := make(map[scope.Scope]epoch.Epoch, len(records))
	for _, r := range records {
		out[r.Scope] = r.Epoch
	}
	return out
}

// keepUnchanged returns the records that epochs has with the same epoch.
func keepUnchanged(records []lease.Record, epochs map[scope.Scope]epoch.Epoch) []lease.Record {
	return slices.DeleteFunc(slices.Clone(records), func(r lease.Record) bool {
		e, found := epochs[r.Scope]
		return !found || e != r.Epoch
	})
}
