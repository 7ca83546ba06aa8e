package leader

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Keeper is what an election needs of the keeper.
type Keeper interface {
	Status() keeper.Status
	Acquire(ctx context.Context, r node.Request) (node.Notice, error)
	Held(ctx context.Context, key ownership.Key) (node.Held, error)
	Reattach(ctx context.Context, key ownership.Key, uid uint32, b node.Binding) error
	Release(ctx context.Context, key ownership.Key, e node.Ending) (node.Notice, error)
	Settle(ctx context.Context, key ownership.Key) (node.Notice, error)
	ReportCancel(key ownership.Key)
}

func (l *leadership) holder() lease.Holder {
	return lease.Holder{Kind: lease.HolderController, ID: l.identity}
}

// binding is stored with the hold. As that of a stream, it makes a restarted sidecar release the hold
// unless it is resumed within session.uncertain_after.
func (l *leadership) binding(elected bool) node.Binding {
	return node.Binding{Process: node.Process(l.process.Process), Stream: true, Elected: elected}
}

// storeElection lets the next sidecar process tell a leader from a candidate.
func (e *election) storeElection(l *leadership) {
	err := e.keeper.Reattach(e.releaseCtx, l.key, l.process.uid, l.binding(true))
	if err != nil && !errors.Is(err, node.ErrNoHold) {
		e.log.Warn("store the election of a controller", zap.Stringer("scope", e.scope), zap.Error(err))
	}
}

// resumeHold gives l the hold that the same process had with the same identity before a restart, if there is one.
// If l has an epoch, only the hold with that epoch counts.
func (e *election) resumeHold(ctx context.Context, l *leadership) {
	for i, key := range e.restored {
		h, err := e.keeper.Held(ctx, key)
		if err != nil || h.Term.Settling {
			continue
		}
		if h.Binding != l.binding(h.Binding.Elected) || h.Term.Holder != l.holder() {
			continue
		}
		if l.epoch != 0 && l.epoch != h.Term.Epoch {
			continue
		}
		// A hold that is reattached and not resumed would have nobody to release it.
		if e.keeper.Reattach(context.WithoutCancel(ctx), key, l.process.uid, h.Binding) == nil {
			e.restored = slices.Delete(e.restored, i, i+1)
			l.key, l.epoch = key, h.Term.Epoch
			l.resumed, l.hasLed = true, h.Binding.Elected
			return
		}
	}
}

// resumeReleases repeats the releases that waited for the authority when the previous sidecar process ended.
func (e *election) resumeReleases(ctx context.Context) {
	for _, key := range e.restored {
		h, err := e.keeper.Held(ctx, key)
		if err != nil || !h.Binding.Elected || !h.Term.Settling {
			continue
		}
		// Without a caller, the hold would end uncleanly after session.uncertain_after.
		if e.keeper.Reattach(ctx, key, h.UID, h.Binding) == nil {
			e.startRelease(key)
		}
	}
}

// acquireHold gives l a new hold. It does not wait, and supersedes nobody: the controller retries by itself.
func (e *election) acquireHold(ctx context.Context, l *leadership, expected *epoch.Epoch) *gate.Refusal {
	isRecovery := expected != nil
	if e.isStopping() && !isRecovery {
		return e.newStandbyRefusal("the sidecar is stopping, and a candidate waits for its next process")
	}
	granted, err := e.keeper.Acquire(ctx, node.Request{
		Scope: e.scope, Expected: expected,
		Holder:       l.holder(),
		UID:          l.process.uid,
		Binding:      l.binding(false),
		Grace:        true,
		Mode:         lease.ModeRejectNew,
		IsController: true,
	})
	if refused, ok := errors.AsType[*keeper.RefusedError](err); ok {
		standby := e.newStandbyRefusal(fmt.Sprintf("%s is not granted (%s): %s", e.scope, refused.Term.Reason, refused.Term.Detail))
		standby.Term.Reason, standby.Term.Cause = refused.Term.Reason, refused.Term.Cause
		return standby
	}
	if err != nil {
		// A controller can give up before its request times out, and then only the log can name the cause.
		if detail := e.keeper.Status().Detail; detail != "" {
			err = fmt.Errorf("%s (%w)", detail, err)
		}
		return e.newStandbyRefusal(fmt.Sprintf("acquire %s: %v", e.scope, err))
	}
	if granted.Grant.Fence != ownership.FenceToken {
		e.startRelease(granted.Key)
		return e.newStandbyRefusal(fmt.Sprintf("the policy lets several holders share %s; make it exclusive", e.scope))
	}
	l.key, l.epoch = granted.Key, granted.Epoch
	return nil
}

func (e *election) startRelease(key ownership.Key) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.startReleaseLocked(key)
}

func (e *election) startReleaseLocked(key ownership.Key) {
	if !e.stopped {
		e.background.Go(func() { e.releaseHold(key) })
	}
}

// releaseHold blocks until the requests in flight have ended, so that no successor starts before. If the hold
// is suspended, it also waits until that is confirmed or lost.
func (e *election) releaseHold(key ownership.Key) {
	ctx, cancel := context.WithCancel(e.releaseCtx)
	defer cancel()
	if e.gate.Term(key).GraceUntil != 0 {
		// A release that waits leaves the gate as it is, so waiting writes could leave at the confirmation.
		// Settle rejects them now. It has no timeout, so the release must not wait for it.
		e.background.Go(func() { _, _ = e.keeper.Settle(ctx, key) }) // it fails if the release was faster
	}
	if _, err := e.keeper.Release(ctx, key, node.Ending{}); err != nil && !errors.Is(err, node.ErrNoHold) {
		e.log.Warn("release the scope of a controller", zap.Stringer("scope", e.scope), zap.Error(err))
	}
}

// stop waits for the state file, and until ctx ends for the releases that have begun. The hold of a live
// leader stays, for the next sidecar process.
func (e *election) stop(ctx context.Context) {
	e.checkLeader()
	e.mu.Lock()
	e.stopped = true
	e.mu.Unlock()
	defer e.stopReleases()
	defer context.AfterFunc(ctx, e.stopReleases)()
	e.background.Wait()
}
