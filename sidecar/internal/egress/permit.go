package egress

import (
	"context"
	"slices"
	"sync"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Call says to which leases a call belongs: to all of the job of a hold that may use its provider (DESIGN 4.10).
type Call struct {
	Gate   *gate.Gate
	Hold   ownership.Key
	MayUse func(ownership.Term) bool // nil: the call belongs only to Hold

	// IsUncounted is set for a call that fences nothing. See gate.Gate.AdmitUncounted.
	IsUncounted bool
	// IsOpenConnection is set if the caller can send and exit without waiting. See gate.Gate.AdmitConnection.
	IsOpenConnection bool

	// Request ends when the caller of an HTTP request leaves. With it, the call outlasts the release of its further
	// leases, and needs Clock. It may be nil.
	Request context.Context
	Clock   clock.Clock
}

// Permit is an admitted Call. It has a permit of the gate for each lease, and counts as in flight under them
// until Done. A lease that the job acquires later is added before the next write.
type Permit struct {
	changing             sync.Mutex // held while a lease is added or removed, which can wait for the disk
	effect               *RunningEffect
	isDone               bool
	stopWatchingReleases func() // see outlastReleasesLocked; nil before

	mu      sync.Mutex
	call    Call
	leases  []gate.Permit // never empty; replaced, and not changed
	watches []*leaseWatch
	writes  uint64

	// These back the two slices, so that a usual call allocates neither.
	firstLease   [1]gate.Permit
	firstWatches [4]*leaseWatch
}

// Admit is gate.Gate.Admit for each lease.
func (c Call) Admit() (*Permit, *gate.Refusal) {
	if c.IsUncounted {
		return c.admitEach(c.Gate.AdmitUncounted)
	}
	if c.IsOpenConnection {
		return c.admitEach(c.Gate.AdmitConnection)
	}
	return c.admitEach(c.Gate.Admit)
}

// AdmitOrDefer is gate.Gate.AdmitOrDefer for each lease.
func (c Call) AdmitOrDefer() (*Permit, *gate.Refusal) { return c.admitEach(c.Gate.AdmitOrDefer) }

func (c Call) admitEach(admit func(ownership.Key) (gate.Permit, *gate.Refusal)) (*Permit, *gate.Refusal) {
	p := &Permit{call: c}
	p.leases, p.watches = p.firstLease[:0], p.firstWatches[:0]
	if c.needsNamedHold() {
		named, refused := admit(c.Hold)
		if refused != nil {
			return nil, refused
		}
		p.leases = append(p.leases, named)
	}
	others, refused := p.admitMissing(admit)
	if refused == nil && len(p.leases)+len(others) == 0 {
		refused = &gate.Refusal{Code: gate.CodeNoHold, Detail: "the job has released each scope that may use the provider; nothing was sent"}
	}
	if refused != nil {
		releaseAll(p.leases)
		return nil, refused
	}
	p.leases = append(p.leases, others...)
	p.outlastReleasesLocked() // nobody else has p yet
	return p, nil
}

// needsNamedHold is false if the hold only names the job, because its scope may not use the provider.
func (c Call) needsNamedHold() bool {
	if c.MayUse == nil {
		return true
	}
	t := c.Gate.Term(c.Hold)
	return t.Scope.IsZero() || c.MayUse(t) // Admit tells of a hold that has ended
}

// listHolds returns none if the call can belong only to the named hold.
func (c Call) listHolds() ([]ownership.Term, *gate.Refusal) {
	if c.MayUse == nil || !c.Gate.SharesJob(c.Hold) {
		return nil, nil
	}
	return c.Gate.ListJobHolds(c.Hold, c.MayUse)
}

// admitMissing admits the call under each lease of its job that p lacks, or under none.
func (p *Permit) admitMissing(admit func(ownership.Key) (gate.Permit, *gate.Refusal)) ([]gate.Permit, *gate.Refusal) {
	call, leases := p.loadLeases()
	holds, refused := call.listHolds()
	if refused != nil {
		return nil, refused
	}
	var added []gate.Permit
	for _, t := range holds {
		if hasLease(leases, t) || hasLease(added, t) {
			continue
		}
		permit, refused := admit(t.Key)
		if refused != nil && isReleased(refused.Term) { // just now
			continue
		}
		if refused != nil {
			releaseAll(added)
			return nil, refused
		}
		added = append(added, permit)
	}
	return added, nil
}

// hasLease reports whether one of the permits is for the hold, or for another one that keeps its lease.
func hasLease(permits []gate.Permit, t ownership.Term) bool {
	return slices.ContainsFunc(permits, func(p gate.Permit) bool {
		own := p.Term()
		return p.Key() == t.Key || own.Lease == t.Lease && own.State != ownership.Releasing
	})
}

// isReleased reports whether the holder itself has ended a hold.
func isReleased(t ownership.Term) bool {
	isEnding := t.State == ownership.Releasing && t.Reason == ownership.ReleasedByCaller
	return isEnding || t.State == ownership.Unowned
}

func releaseAll(permits []gate.Permit) {
	for _, p := range permits {
		p.Done()
	}
}

func (p *Permit) loadLeases() (Call, []gate.Permit) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.call, p.leases
}

// Leases returns the permit of each lease. The first one is that of the named hold, if it may use the provider.
func (p *Permit) Leases() []gate.Permit {
	_, leases := p.loadLeases()
	return leases
}

// Term returns the term of the first lease at this moment.
func (p *Permit) Term() ownership.Term { return p.Leases()[0].Term() }

// Check repeats the admission check. That another part of the job releases its lease does not stop the call.
func (p *Permit) Check() *gate.Refusal {
	call, leases := p.loadLeases()
	var released *gate.Refusal
	isValid := false
	for _, lease := range leases {
		refused := lease.Check()
		switch {
		case refused == nil:
			isValid = true
		case lease.Key() != call.Hold && isReleased(refused.Term):
			released = refused
		default:
			return refused
		}
	}
	if !isValid {
		return released
	}
	_, lost := call.listHolds()
	return lost
}

// CheckRunning is gate.Permit.CheckRunning for each lease.
func (p *Permit) CheckRunning() *gate.Refusal {
	for _, lease := range p.Leases() {
		if refused := lease.CheckRunning(); refused != nil {
			return refused
		}
	}
	return nil
}

// IsInGrace reports whether each lease may still be confirmed.
func (p *Permit) IsInGrace() bool {
	return !slices.ContainsFunc(p.Leases(), func(lease gate.Permit) bool { return !lease.IsInGrace() })
}

// AwaitHeartbeat blocks while an alarm of the witness holds the data of the call back, or until ctx ends. It reports
// whether it had to wait.
func (p *Permit) AwaitHeartbeat(ctx context.Context) (hasWaited bool) {
	for _, lease := range p.Leases() {
		if lease.Term().MayBePaused && lease.IsUncertain() {
			lease.AwaitCertainty(ctx)
			hasWaited = true
		}
	}
	return hasWaited
}

// PrepareWrite must succeed before each write to the provider, and Check or CheckRunning after it. It records the
// call under the leases that the job has acquired since the last write, and then waits for the disk.
func (p *Permit) PrepareWrite() *gate.Refusal {
	p.mu.Lock()
	p.writes++
	call := p.call
	p.mu.Unlock()
	if call.MayUse == nil || !call.Gate.SharesJob(call.Hold) {
		return nil
	}
	p.changing.Lock()
	defer p.changing.Unlock()
	return p.addMissingLocked()
}

func (p *Permit) addMissingLocked() *gate.Refusal {
	if p.isDone {
		return &gate.Refusal{Code: gate.CodeNoHold, Detail: "the call has ended"}
	}
	added, refused := p.admitMissing(p.call.Gate.AdmitRunning)
	if refused == nil && p.effect != nil {
		refused = p.effect.beginUnderLocked(added)
	}
	if refused != nil {
		releaseAll(added)
		return refused
	}
	p.mu.Lock()
	p.leases = slices.Concat(p.leases, added)
	watches := slices.Clone(p.watches)
	p.mu.Unlock()
	for _, w := range watches {
		w.addLeases(added)
	}
	p.outlastReleasesLocked()
	return nil
}

// removeLeaseLocked needs another lease to remain.
func (p *Permit) removeLeaseLocked(lease gate.Permit) {
	p.mu.Lock()
	p.leases = slices.DeleteFunc(slices.Clone(p.leases), func(other gate.Permit) bool { return other == lease })
	if p.call.Hold == lease.Key() {
		p.call.Hold = p.leases[0].Key()
	}
	watches := slices.Clone(p.watches)
	p.mu.Unlock()
	for _, w := range watches {
		w.removeLease(lease)
	}
	lease.Done()
}

// Done ends the call.
func (p *Permit) Done() {
	p.changing.Lock()
	defer p.changing.Unlock()
	p.isDone = true
	if p.stopWatchingReleases != nil {
		p.stopWatchingReleases()
	}
	releaseAll(p.Leases())
}
