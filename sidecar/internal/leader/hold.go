package leader

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Keeper is what an election needs of the keeper.
type Keeper interface {
	Acquire(ctx context.Context, r node.Request) (node.Notice, error)
	Held(ctx context.Context, key ownership.Key) (node.Held, error)
	Reattach(ctx context.Context, key ownership.Key, uid uint32, b node.Binding) error
	Release(ctx context.Context, key ownership.Key, e node.Ending) (node.Notice, error)
}

func (l *leadership) holder() lease.Holder {
	return lease.Holder{Kind: lease.HolderController, ID: l.identity}
}

// binding is stored with the hold. As that of a stream, it makes a restarted sidecar release the hold
// unless the process renews within session.uncertain_after.
func (l *leadership) binding() node.Binding {
	return node.Binding{PID: l.process.pid, StartTime: l.process.startTime, Stream: true}
}

// resumeHold finds the hold that the same process had with the same identity before a restart.
func (e *election) resumeHold(ctx context.Context, l *leadership) (ownership.Key, bool) {
	for i, key := range e.restored {
		h, err := e.keeper.Held(ctx, key)
		if err != nil || h.Binding != l.binding() || h.Term.Holder != l.holder() {
			continue
		}
		// A hold that is reattached and not resumed would have nobody to release it.
		if e.keeper.Reattach(context.WithoutCancel(ctx), key, l.process.uid, l.binding()) == nil {
			e.restored = slices.Delete(e.restored, i, i+1)
			return key, true
		}
	}
	return ownership.Key{}, false
}

// acquireHold does not wait, and supersedes nobody: the controller retries by itself.
func (e *election) acquireHold(ctx context.Context, l *leadership) (ownership.Key, *gate.Refusal) {
	granted, err := e.keeper.Acquire(ctx, node.Request{
		Ask: node.Ask{Scope: e.scope}, Holder: l.holder(), UID: l.process.uid, Binding: l.binding(), Manner: node.Manner{Mode: lease.ModeRejectNew},
	})
	if refused, ok := errors.AsType[*keeper.RefusedError](err); ok {
		standby := e.newStandbyRefusal(fmt.Sprintf("%s is not granted (%s): %s", e.scope, refused.Term.Reason, refused.Term.Detail))
		standby.Term.Cause = refused.Term.Cause
		return ownership.Key{}, standby
	}
	if err != nil {
		return ownership.Key{}, e.newStandbyRefusal(fmt.Sprintf("acquire %s: %v", e.scope, err))
	}
	if granted.Grant.Fence != ownership.FenceToken {
		e.releaseHold(granted.Key)
		return ownership.Key{}, e.newStandbyRefusal(fmt.Sprintf("the policy lets several holders share %s; make it exclusive", e.scope))
	}
	return granted.Key, nil
}

// releaseHold blocks until the requests in flight have ended, so that no successor starts before.
func (e *election) releaseHold(key ownership.Key) {
	if _, err := e.keeper.Release(e.releaseCtx, key, node.Ending{}); err != nil && !errors.Is(err, node.ErrNoHold) {
		e.log.Warn("release the scope of a controller", zap.Stringer("scope", e.scope), zap.Error(err))
	}
}

// stop waits for the releases that have begun, until ctx ends. The hold of a live leader stays, for the
// next sidecar process.
func (e *election) stop(ctx context.Context) {
	e.checkLeader()
	e.mu.Lock()
	e.stopped = true
	e.mu.Unlock()
	defer e.stopReleases()
	defer context.AfterFunc(ctx, e.stopReleases)()
	e.releases.Wait()
}
