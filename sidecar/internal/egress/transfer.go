package egress

import (
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/undelivered"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Transfer is something that the release of its holds waits for, until End.
type Transfer struct {
	deliveries *Deliveries
	stage      Stage
	provider   string // empty: it is not known yet
	source     delivery.Source
	sender     Sender // nil unless TrackCall has made it
	hasEnded   atomic.Bool

	holds []ownership.Key // guarded by the mutex of deliveries
}

// Sender is the source of a call.
type Sender interface {
	delivery.Source
	// IsBusy reports whether the caller is in the middle of its data, which the release of its last hold would cut.
	IsBusy() bool
}

// Track begins a Transfer under one hold. With the zero key each release waits for it, and provider must be empty.
func (d *Deliveries) Track(key ownership.Key, stage Stage, provider string, source delivery.Source) *Transfer {
	t := &Transfer{deliveries: d, stage: stage, provider: provider, source: source}
	t.addHold(key)
	return t
}

// TrackCall begins a Transfer under each hold of a job that may use the provider. The sidecar cannot tell which part
// of the job has made the call.
func (d *Deliveries) TrackCall(c Call, provider string, sender Sender) *Transfer {
	t := &Transfer{deliveries: d, stage: Sending, provider: provider, source: sender, sender: sender}
	for _, key := range d.listJobHolds(c.Hold, c.MayUse) {
		t.addHold(key)
	}
	return t
}

func (t *Transfer) addHold(key ownership.Key) {
	d := t.deliveries
	d.mu.Lock()
	defer d.mu.Unlock()
	if t.hasEnded.Load() || slices.Contains(t.holds, key) {
		return
	}
	if d.tracked == nil {
		d.tracked = map[trackedUnder]map[*Transfer]bool{}
	}
	under := trackedUnder{key, t.stage}
	if d.tracked[under] == nil {
		d.tracked[under] = map[*Transfer]bool{}
	}
	d.tracked[under][t] = true
	t.holds = append(t.holds, key)
}

func (t *Transfer) removeHold(key ownership.Key) {
	d := t.deliveries
	d.mu.Lock()
	defer d.mu.Unlock()
	t.untrackLocked(key)
	t.holds = slices.DeleteFunc(t.holds, func(own ownership.Key) bool { return own == key })
}

func (t *Transfer) untrackLocked(key ownership.Key) {
	tracked := t.deliveries.tracked
	under := trackedUnder{key, t.stage}
	delete(tracked[under], t)
	if len(tracked[under]) == 0 {
		delete(tracked, under)
	}
}

func (t *Transfer) listHolds() []ownership.Key {
	t.deliveries.mu.Lock()
	defer t.deliveries.mu.Unlock()
	return slices.Clone(t.holds)
}

// endsWith reports whether the transfer is a call that has no other holds than these.
func (t *Transfer) endsWith(released []ownership.Key) bool {
	isOther := func(key ownership.Key) bool { return !slices.Contains(released, key) }
	holds := t.listHolds()
	return t.sender != nil && len(holds) > 0 && !slices.ContainsFunc(holds, isOther)
}

// Measure implements delivery.Source.
func (t *Transfer) Measure() delivery.Progress {
	if t.hasEnded.Load() {
		return delivery.Progress{}
	}
	return t.source.Measure()
}

// Fail makes the release of its holds fail. Call it before End. It may wait for the disk.
func (t *Transfer) Fail(cause undelivered.Cause) {
	for _, key := range t.listHolds() {
		t.deliveries.Fail(key, undelivered.Failure{Provider: t.provider, Cause: cause})
	}
}

// End may be called more than once.
func (t *Transfer) End() {
	t.deliveries.mu.Lock()
	defer t.deliveries.mu.Unlock()
	t.hasEnded.Store(true)
	for _, key := range t.holds {
		t.untrackLocked(key)
	}
	t.holds = nil
}

// MeasureArrival is the Progress of a connection that nobody forwards yet, or whose HTTP request may be unread.
func MeasureArrival(caller syscall.Conn) delivery.Progress {
	return delivery.PendingIf(delivery.IsReadable(caller))
}

// backlogCheckInterval is how long bytes may be on their way before a crash of the sidecar is known to lose them.
const backlogCheckInterval = 100 * time.Millisecond

// Upload is the Transfer of what a caller sends on a raw connection or in a tunnel. Read the caller through Meter.
type Upload struct {
	*Transfer
	Meter *delivery.Meter

	isWatched atomic.Bool // checkBacklog is due

	mu      sync.Mutex
	unmarks []func() // not nil while the next process would find a failure
}

// TrackUpload takes the caller's side of a stream, without CountQueued and OnData.
func (d *Deliveries) TrackUpload(c Call, provider string, caller delivery.Sender, local, remote net.Addr) *Upload {
	u := &Upload{}
	caller.CountQueued = func() (int64, bool) { return countCallerQueue(local, remote) }
	caller.OnData = u.watchBacklog
	u.Meter = delivery.NewMeter(d.Clock, caller)
	u.Transfer = d.TrackCall(c, provider, u.Meter)
	return u
}

// FollowLeases also tracks the upload under each lease that its call joins later.
func (u *Upload) FollowLeases(p *Permit) {
	p.WatchLeases(func(lease gate.Permit) func() {
		u.addHold(lease.Key())
		return func() {}
	})
}

func (u *Upload) watchBacklog() {
	if u.isWatched.CompareAndSwap(false, true) {
		clock.Repeat(u.deliveries.Clock, backlogCheckInterval, u.checkBacklog)
	}
}

// checkBacklog keeps a mark on disk while a crash would drop bytes. It returns the time until the next check.
func (u *Upload) checkBacklog() time.Duration {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.isWatched.Store(false) // first, so that later data is checked again
	if u.hasEnded.Load() || !u.Meter.HasBacklog() {
		u.unmarkLocked()
		return 0
	}
	if u.unmarks == nil {
		u.markLocked()
	}
	if !u.isWatched.CompareAndSwap(false, true) {
		return 0
	}
	return backlogCheckInterval
}

func (u *Upload) markLocked() {
	for _, key := range u.listHolds() {
		unmark, err := u.deliveries.Failures.Mark(key, u.provider)
		if err != nil {
			u.deliveries.Log.Warn("if the sidecar crashes now, a job may not learn that its upload is incomplete", zap.Error(err))
		}
		u.unmarks = append(u.unmarks, unmark)
	}
}

func (u *Upload) unmarkLocked() {
	for _, unmark := range u.unmarks {
		unmark()
	}
	u.unmarks = nil
}

// End records a failure with this cause if the Meter has dropped bytes, and ends the Transfer.
func (u *Upload) End(cause undelivered.Cause) {
	if u.Meter.HasDropped() {
		u.Fail(cause)
	}
	u.Transfer.End()
	u.mu.Lock()
	defer u.mu.Unlock()
	u.unmarkLocked()
}
