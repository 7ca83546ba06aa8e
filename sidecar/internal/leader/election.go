package leader

import (
	"context"
	"fmt"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// election ties the hold on the scope to the writes of the Lease.
type election struct {
	scope  scope.Scope
	lease  string
	keeper Keeper
	gate   *gate.Gate
	clock  clock.Clock
	log    *zap.Logger
	// restored has the holds on the scope that the previous sidecar process has left.
	restored []ownership.Key

	// isStopping reports whether the sidecar takes no new job.
	isStopping func() bool

	stateFile string
	bootID    string
	// storing guards stateFile, and is taken before mu.
	storing sync.Mutex

	// background counts the releases and the writes of stateFile that still run.
	background   sync.WaitGroup
	releaseCtx   context.Context
	stopReleases context.CancelFunc

	mu sync.Mutex
	// current is nil if no process behind this address has the scope.
	current   *leadership
	acquiring bool
	former    map[process]*loss
	stopped   bool
}

// leadership is one hold, and the process that may use it with its descendants.
type leadership struct {
	process  process
	identity string
	key      ownership.Key
	epoch    epoch.Epoch
	resumed  bool             // the hold is from before a restart of the sidecar
	elected  bool             // the API server has accepted a write of the Lease, so it may write
	hasLed   bool             // it is elected, or was before a restart that has left no state file
	expires  boottime.Instant // the Lease's duration after the arrival of the last accepted write

	acquireTime string // of the last accepted write

	// These do not change once it is elected.
	mark     mark  // 0: it could not be set
	previous *loss // of the same process; nil: none
}

// admitLeaseWrite acquires the scope if p does not hold it. Unless it rejects the write, the caller must
// call finish once, with the API server's verdict and before p can read that.
func (e *election) admitLeaseWrite(ctx context.Context, p process, w leaseWrite) (finish func(accepted bool), _ *gate.Refusal) {
	if w.identity == "" {
		refused := e.stepDown(p)
		if refused == nil {
			e.storeState()
		}
		return func(bool) {}, refused
	}
	// A standby counts from the moment when it sees the write, which is later.
	expires := e.clock.Boot().Add(w.duration)
	l, refused := e.findOrReserve(p, w)
	if l == nil && refused == nil {
		candidate := &leadership{process: p, identity: w.identity, expires: expires, acquireTime: w.acquireTime}
		l, refused = e.acquireLeadership(ctx, candidate, e.findEpochToRecover(p, w))
	}
	if refused != nil {
		return nil, refused
	}
	finish = func(accepted bool) {
		beginsToLead := e.recordLeaseWrite(l, w, expires, accepted)
		if beginsToLead {
			e.storeElection(l)
			e.storeState()
		} else if accepted {
			e.startStoringState()
		}
	}
	if refused := e.checkHoldForLeaseWrite(ctx, l); refused != nil {
		finish(false)
		return nil, refused
	}
	return finish, nil
}

// checkHoldForLeaseWrite lets a leader renew while its writes wait for a confirmation. A candidate needs a confirmed
// hold, and waits for that only after an alarm of the witness.
func (e *election) checkHoldForLeaseWrite(ctx context.Context, l *leadership) *gate.Refusal {
	permit, refused := e.gate.Admit(l.key)
	if refused == nil {
		permit.Done() // a renewal is no effect, and the API server rejects a late one by its resourceVersion
		return nil
	}
	e.mu.Lock()
	hasLed := l.hasLed
	e.mu.Unlock()
	switch {
	case refused.MayWait() && hasLed:
		return nil
	case refused.MayWait() && refused.Term.MayBePaused:
		return e.gate.AwaitVerdict(ctx, l.key)
	}
	return refused
}

// findOrReserve returns the leadership of p. If it returns neither that nor a refusal, the caller must
// call acquire. It never ends the leadership of a live process for another one, which may be a former
// leader with a delayed renewal.
func (e *election) findOrReserve(p process, w leaseWrite) (*leadership, *gate.Refusal) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.endIfLostLocked()
	e.endIfExitedLocked()
	if refused := e.checkNotFormerLocked(p, w); refused != nil {
		return nil, refused
	}
	switch l := e.current; {
	case l != nil && l.process == p && l.identity == w.identity:
		return l, nil
	case l != nil:
		return nil, e.newStandbyRefusal(fmt.Sprintf("%q in process %d holds %s", l.identity, l.process.PID, e.scope))
	case e.acquiring:
		return nil, e.newStandbyRefusal("another request is acquiring " + e.scope.String())
	}
	e.acquiring = true
	return nil, nil
}

// acquireLeadership makes l the current one, if it gets a hold for it. expected is nil unless l is a recovery.
func (e *election) acquireLeadership(ctx context.Context, l *leadership, expected *epoch.Epoch) (*leadership, *gate.Refusal) {
	var refused *gate.Refusal
	e.resumeHold(ctx, l)
	if !l.resumed {
		refused = e.acquireHold(ctx, l, expected)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.acquiring = false
	if expected != nil {
		refused = e.recordRecoveryLocked(l, refused)
	}
	if refused != nil {
		return nil, refused
	}
	e.current = l
	return l, nil
}

// recordLeaseWrite never revives a leadership that has expired while the write was in flight.
func (e *election) recordLeaseWrite(l *leadership, w leaseWrite, expires boottime.Instant, accepted bool) (beginsToLead bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.endIfLostLocked()
	switch {
	case e.current != l:
	case accepted:
		if !l.elected {
			e.electLocked(l)
			beginsToLead = true
		}
		l.acquireTime = w.acquireTime
		l.expires = max(l.expires, expires)
	case !l.elected && !l.resumed:
		e.endLocked("the write of the Lease has failed")
	}
	return beginsToLead
}

// electLocked marks the process before it learns of its election, and so before it starts any work.
func (e *election) electLocked(l *leadership) {
	var err error
	if l.mark, err = l.process.setNewMark(); err != nil {
		e.log.Warn("mark a controller; the processes that it starts cannot write", zap.Stringer("scope", e.scope), zap.Error(err))
	}
	l.previous = e.former[l.process]
	delete(e.former, l.process)
	l.elected, l.hasLed = true, true
	e.logLeadership("controller leads", l)
}

// stepDown closes the gate before the Lease is free. Only the leader may clear the holder.
func (e *election) stepDown(p process) *gate.Refusal {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.current == nil || e.current.process != p {
		return e.newStandbyRefusal("only the leader may clear its holder")
	}
	e.endLocked("it has stepped down")
	return nil
}

// checkInterval is how soon a silent or dead leader is noticed without a request.
const checkInterval = 250 * time.Millisecond

// checkLeader ends a leadership that is over, and returns the time until the next check.
func (e *election) checkLeader() time.Duration {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.endIfExitedLocked()
	e.endIfLostLocked()
	return checkInterval
}

func (e *election) endIfExitedLocked() {
	if e.current != nil && !e.current.process.isAlive() {
		e.interruptLocked("its process has exited")
	}
}

// endIfLostLocked reads the clock itself, because timers are late after a freeze.
func (e *election) endIfLostLocked() {
	l := e.current
	if l == nil {
		return
	}
	var why string
	t := e.gate.Term(l.key)
	switch {
	case !t.State.IsHeld():
		why = "its hold has ended"
		if t.Reason != ownership.NoReason {
			why += " (" + string(t.Reason) + ")"
		}
	case t.SupersededBy != "":
		why = "its hold was superseded"
	case !e.clock.Boot().Before(l.expires):
		why = "it has not renewed the Lease " + e.lease + " within leaseDurationSeconds"
	default:
		return
	}
	if l.elected || l.resumed {
		t.State = ownership.Lost
		endedAt := timetext.Format(e.clock.Now().UTC())
		detail := fmt.Sprintf("ownership of %s was lost by %q at %s: %s; nothing was sent", e.scope, l.identity, endedAt, why)
		e.addFormerLocked(l, gate.Refusal{Code: gate.CodeLost, Term: t, Detail: detail})
	}
	e.interruptLocked(why)
}

// interruptLocked is endLocked for a controller that has not stepped down.
func (e *election) interruptLocked(why string) {
	if l := e.current; l.elected || l.resumed {
		e.keeper.ReportCancel(l.key)
	}
	e.endLocked(why)
}

func (e *election) endLocked(why string) {
	l := e.current
	e.current = nil
	e.logLeadership("controller does not lead", l, zap.String("why", why))
	e.startReleaseLocked(l.key)
}

func (e *election) logLeadership(message string, l *leadership, more ...zap.Field) {
	e.log.Info(message, append(more, zap.Stringer("scope", e.scope), zap.Stringer("epoch", l.epoch),
		zap.String("identity", l.identity), zap.Int("pid", l.process.PID))...)
}

func (e *election) newStandbyRefusal(why string) *gate.Refusal {
	return &gate.Refusal{Code: gate.CodeNoHold, Detail: "not the leader of the Lease " + e.lease + ": " + why + "; nothing was sent"}
}
