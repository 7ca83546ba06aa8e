package egress

import (
	"slices"
	"sync"

	"github.com/forgeyard/concurrency/sidecar/gate"
)

// leaseWatch is something that a call has for each of its leases, such as a timer.
type leaseWatch struct {
	start func(gate.Permit) (stop func())

	mu        sync.Mutex
	started   []startedWatch
	isStopped bool

	firstStarted [1]startedWatch // backs started, because most calls have one lease
}

type startedWatch struct {
	lease gate.Permit
	stop  func()
}

// WatchLeases calls start for each lease of the call, also for later ones. The function that start returns is called
// when the call no longer belongs to that lease, or by stop.
func (p *Permit) WatchLeases(start func(gate.Permit) (stop func())) (stop func()) {
	w := &leaseWatch{start: start}
	w.started = w.firstStarted[:0]
	p.mu.Lock()
	p.watches = append(p.watches, w)
	leases := p.leases
	p.mu.Unlock()
	w.addLeases(leases)
	return w.stopAll
}

// OnCut is gate.Gate.OnCut for each lease, so f can run more than once.
func (p *Permit) OnCut(f func()) (cancel func()) {
	call, _ := p.loadLeases()
	return p.WatchLeases(func(lease gate.Permit) func() { return call.Gate.OnCut(lease.Key(), f) })
}

// OnLoss is gate.Gate.OnLoss for each lease, so f can run more than once.
func (p *Permit) OnLoss(f func()) (cancel func()) {
	call, _ := p.loadLeases()
	return p.WatchLeases(func(lease gate.Permit) func() { return call.Gate.OnLoss(lease.Key(), f) })
}

// addLeases holds no lock during start, which may cut the call at once.
func (w *leaseWatch) addLeases(leases []gate.Permit) {
	for _, lease := range leases {
		if w.hasStopped() {
			return
		}
		stop := w.start(lease)
		if !w.keepUnlessStopped(startedWatch{lease, stop}) {
			stop()
		}
	}
}

func (w *leaseWatch) hasStopped() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.isStopped
}

func (w *leaseWatch) keepUnlessStopped(s startedWatch) (isKept bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.isStopped {
		w.started = append(w.started, s)
	}
	return !w.isStopped
}

func (w *leaseWatch) removeLease(lease gate.Permit) {
	stop := func() {}
	w.mu.Lock()
	if i := slices.IndexFunc(w.started, func(s startedWatch) bool { return s.lease == lease }); i >= 0 {
		stop = w.started[i].stop
		w.started = slices.Delete(w.started, i, i+1)
	}
	w.mu.Unlock()
	stop()
}

func (w *leaseWatch) stopAll() {
	w.mu.Lock()
	started := w.started
	w.started, w.isStopped = nil, true
	w.mu.Unlock()
	for _, s := range started {
		s.stop()
	}
}
