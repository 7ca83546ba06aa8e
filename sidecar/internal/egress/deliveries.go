package egress

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/undelivered"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// failureRetention is how long the failure of a hold that has ended is kept, for a retry of its release.
const failureRetention = 10 * time.Minute

// Deliveries knows what the jobs have sent that may not have arrived. A release waits for that, and fails if
// something was dropped. Set the exported fields before its first use.
type Deliveries struct {
	Gate     *gate.Gate
	Clock    clock.Clock
	Log      *zap.Logger
	Failures *undelivered.Store
	// Timeout is how long a release waits without progress.
	Timeout time.Duration

	mu      sync.Mutex
	tracked map[trackedUnder]map[*Transfer]bool
	flushes map[ownership.Key]*flush // those that wait, by the hold that their release has named
}

// Stage is how far a connection has come. What is tracked in one stage must be tracked in a later one before it
// ends, so a release that waits for the stages in their order misses nothing.
type Stage int

// The stages, in their order.
const (
	// Queued is for a listener.
	Queued Stage = iota
	// Accepted is for a connection whose caller is being checked.
	Accepted
	// Reading is for an HTTP connection whose request may not have reached a handler.
	Reading
	// Sending is for bytes that are meant for a provider.
	Sending
)

// trackedUnder has the zero hold for what may belong to any.
type trackedUnder struct {
	hold  ownership.Key
	stage Stage
}

// flush is the wait of one release.
type flush struct {
	interrupt  context.CancelFunc
	waitingFor atomic.Pointer[Transfer]
}

// Flush blocks until the providers have what was sent under these holds before the call. The first is the one that
// the release names. What it gives up on becomes a failure of the holds.
func (d *Deliveries) Flush(holds []ownership.Key) {
	ctx, interrupt := context.WithCancel(context.Background())
	defer interrupt()
	f := &flush{interrupt: interrupt}
	defer d.removeFlush(holds[0], f)
	onPending := func(t *Transfer) {
		if f.waitingFor.Swap(t) == nil {
			d.addFlush(holds[0], f)
		}
	}
	d.awaitStages(ctx, holds, onPending)
	// The release cuts these calls, after it has recorded a success. So what they have sent meanwhile counts too.
	d.awaitPauses(ctx, holds)
	d.awaitTransfers(ctx, holds, d.listEndingTransfers(holds), onPending)
}

func (d *Deliveries) listEndingTransfers(holds []ownership.Key) []*Transfer {
	return slices.DeleteFunc(d.listTransfers(holds, Sending), func(t *Transfer) bool { return !t.endsWith(holds) })
}

// awaitPauses gives callers that are still sending a moment to finish, and gives up the others.
func (d *Deliveries) awaitPauses(ctx context.Context, holds []ownership.Key) {
	busy := d.listEndingTransfers(holds)
	if len(busy) == 0 {
		return
	}
	pauses := clock.NewBackoff(firstPollInterval, maxPollInterval, 0)
	var waited time.Duration
	for {
		busy = slices.DeleteFunc(busy, func(t *Transfer) bool { return t.hasEnded.Load() || !t.sender.IsBusy() })
		if len(busy) == 0 {
			return
		}
		if d.Gate.IsUncertain(holds[0]) { // the sidecar itself holds the data back
			waited = 0
		}
		pause := pauses.NextBackOff()
		waited += pause
		if waited > pauseTimeout || clock.Wait(ctx, d.Clock, pause) != nil {
			d.giveUpTransfers(holds, busy, undelivered.StillSending)
			return
		}
	}
}

// GiveUp is Flush without a wait. It also ends a Flush of the same holds.
func (d *Deliveries) GiveUp(holds []ownership.Key) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	d.awaitStages(ctx, holds, nil)
	if f := d.findFlush(holds[0]); f != nil {
		f.interrupt()
	}
}

func (d *Deliveries) awaitStages(ctx context.Context, holds []ownership.Key, onPending func(*Transfer)) {
	// Before a connection sends, it is tracked only under the hold that its caller has named.
	possibleCallers := append(d.listJobHolds(holds[0], func(ownership.Term) bool { return true }), ownership.Key{})
	possibleCallers = append(possibleCallers, holds...)
	for stage := Queued; stage <= Sending; stage++ {
		keys := possibleCallers
		if stage == Sending {
			keys = holds
		}
		d.awaitTransfers(ctx, holds, d.listTransfers(keys, stage), onPending)
	}
}

func (d *Deliveries) awaitTransfers(ctx context.Context, holds []ownership.Key, transfers []*Transfer, onPending func(*Transfer)) {
	if len(transfers) == 0 { // the usual case, for which no wait is allocated
		return
	}
	wait := delivery.Wait[*Transfer]{
		Clock:      d.Clock,
		Timeout:    d.Timeout,
		IsHeldBack: func() bool { return d.Gate.IsUncertain(holds[0]) },
		OnPending:  onPending,
	}
	stalled, pending := wait.Await(ctx, transfers)
	d.giveUpTransfers(holds, stalled, undelivered.Stalled)
	d.giveUpTransfers(holds, pending, undelivered.Interrupted)
}

// giveUpTransfers fails only these holds, because a stream may go on under another one.
func (d *Deliveries) giveUpTransfers(holds []ownership.Key, transfers []*Transfer, cause undelivered.Cause) {
	for _, t := range transfers {
		if t.provider == "" { // it may be of another job
			continue
		}
		for _, key := range holds {
			d.Fail(key, undelivered.Failure{Provider: t.provider, Cause: cause})
			t.removeHold(key)
		}
	}
}

func (d *Deliveries) listJobHolds(key ownership.Key, mayUse func(ownership.Term) bool) []ownership.Key {
	if !d.Gate.SharesJob(key) {
		return []ownership.Key{key}
	}
	keys := []ownership.Key{key}
	terms, _ := d.Gate.ListJobHolds(key, mayUse) // the release of a lost hold fails anyway
	for _, t := range terms {
		if t.Key != key {
			keys = append(keys, t.Key)
		}
	}
	return keys
}

func (d *Deliveries) listTransfers(holds []ownership.Key, stage Stage) (transfers []*Transfer) {
	d.mu.Lock()
	defer d.mu.Unlock()
	isListed := map[*Transfer]bool{}
	for _, key := range holds {
		for t := range d.tracked[trackedUnder{key, stage}] {
			if !isListed[t] {
				isListed[t] = true
				transfers = append(transfers, t)
			}
		}
	}
	return transfers
}

func (d *Deliveries) addFlush(key ownership.Key, f *flush) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.flushes == nil {
		d.flushes = map[ownership.Key]*flush{}
	}
	d.flushes[key] = f
}

func (d *Deliveries) removeFlush(key ownership.Key, f *flush) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.flushes[key] == f { // else a retry of the release waits
		delete(d.flushes, key)
	}
}

func (d *Deliveries) findFlush(key ownership.Key) *flush {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.flushes[key]
}

// FindAwaited reports whether the release of a hold waits in Flush, and for which provider. That is empty while it
// waits for a connection that has named none.
func (d *Deliveries) FindAwaited(key ownership.Key) (provider string, isWaiting bool) {
	f := d.findFlush(key)
	if f == nil {
		return "", false
	}
	return f.waitingFor.Load().provider, true
}

// FailJob is Fail for a hold, and for each other one of its job that may use the provider.
func (d *Deliveries) FailJob(c Call, f undelivered.Failure) {
	for _, key := range d.listJobHolds(c.Hold, c.MayUse) {
		d.Fail(key, f)
	}
}

// Fail makes the release of a hold fail. It may wait for the disk.
func (d *Deliveries) Fail(key ownership.Key, f undelivered.Failure) {
	t := d.Gate.Term(key)
	if t.State == "" { // nobody releases it any more
		return
	}
	isFirst, err := d.Failures.Add(key, f)
	if !isFirst {
		return
	}
	d.Log.Warn("bytes of a job have not reached a provider, so its release fails", zap.Stringer("scope", t.Scope),
		zap.Stringer("epoch", t.Epoch), zap.String("provider", f.Provider), zap.String("cause", string(f.Cause)), zap.Error(err))
	d.removeFailureWithHold(key)
}

// FindFailure returns the failure of the first hold that has one, or nil.
func (d *Deliveries) FindFailure(holds ...ownership.Key) *undelivered.Failure {
	for _, key := range holds {
		if f := d.Failures.Find(key); f != nil {
			return f
		}
	}
	return nil
}

// DropFailuresOfEndedHolds is for the start, when the gate has the holds of the previous process.
func (d *Deliveries) DropFailuresOfEndedHolds() {
	var failed []ownership.Key
	for key := range d.Gate.View().Holds {
		if d.Failures.Find(key) != nil {
			failed = append(failed, key)
			d.removeFailureWithHold(key)
		}
	}
	d.Failures.DeleteOthers(failed)
}

func (d *Deliveries) removeFailureWithHold(key ownership.Key) {
	removeLater := sync.OnceFunc(func() {
		clock.Repeat(d.Clock, failureRetention, func() time.Duration {
			d.Failures.Remove(key)
			return 0
		})
	})
	d.Gate.OnForget(key, removeLater)
	if d.Gate.Term(key).State == "" { // it was forgotten before
		removeLater()
	}
}
