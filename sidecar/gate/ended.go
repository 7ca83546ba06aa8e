package gate

import (
	"cmp"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// maxEnded is how many ended holds the gate remembers.
const maxEnded = 4096

// endedHold is what a late writer is told about its hold. No decision reads it.
type endedHold struct {
	key    ownership.Key
	scope  scope.Scope
	holder lease.Holder
	uid    uint32
	lease  string
	epoch  epoch.Epoch
	state  ownership.State
	why    string
	at     time.Time

	isLeaseShared bool // other holds went on under the lease
}

// endedHolds is a ring of the last maxEnded holds. Once it is full, addHold allocates nothing.
type endedHolds struct {
	mu    sync.Mutex
	ring  []endedHold
	next  int
	slots map[ownership.Key]int
}

func (x *endedHolds) addHold(e endedHold) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.ring) < maxEnded {
		x.ring = append(x.ring, endedHold{})
	}
	delete(x.slots, x.ring[x.next].key)
	x.ring[x.next] = e
	x.slots[e.key] = x.next
	x.next = (x.next + 1) % maxEnded
}

func (x *endedHolds) findHold(key ownership.Key) (endedHold, bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	slot, found := x.slots[key]
	if !found {
		return endedHold{}, false
	}
	return x.ring[slot], true
}

// rememberEnd keeps a hold that the gate is about to forget, if it was granted.
func (g *Gate) rememberEnd(h *hold) {
	t, ok := g.currentTerm(h)
	if !ok || t.Lease == "" || t.Epoch == 0 {
		return
	}
	e := endedHold{key: t.Key, scope: t.Scope, holder: t.Holder, uid: t.UID, lease: t.Lease, epoch: t.Epoch}
	if t.State == ownership.Lost {
		e.state = ownership.Lost
		e.why = lossReason(&t)
		e.at = g.lossTime(h, &t)
	} else {
		e.state = ownership.Unowned
		e.why = string(cmp.Or(h.releaseReason, ownership.ReleasedByCaller))
		e.at = g.clock.Now()
		e.isLeaseShared = g.counters.isShared(h)
	}
	g.ended.addHold(e)
}

// lossTime returns when a hold was lost: at its last deadline, or when this process learned of it.
func (g *Gate) lossTime(h *hold, t *ownership.Term) time.Time {
	if at := h.lostAt.Load(); at != nil {
		return *at
	}
	deadline := max(t.Deadline, t.GraceUntil)
	overdue := g.clock.Boot().Sub(deadline)
	if deadline == 0 || overdue < 0 {
		return g.clock.Now()
	}
	return g.clock.Now().Add(-overdue)
}

func lossReason(t *ownership.Term) string {
	return cmp.Or(t.Cause, string(t.Reason), string(ownership.Expired))
}

// CheckEnded returns the refusal for the key of a hold that has ended, or nil if the gate remembers no such hold.
// The refusal names scope and holder, so only root and the user Term.UID may see it.
func (g *Gate) CheckEnded(key ownership.Key) *Refusal {
	e, found := g.ended.findHold(key)
	if !found {
		return nil
	}
	subject := "the lease of "
	if e.isLeaseShared {
		subject = "the hold of "
	}
	isLeaseHeld := e.isLeaseShared && g.counters.hasHold(e.lease)
	return &Refusal{
		Code:      CodeNoHold,
		HoldEnded: true,
		LeaseHeld: isLeaseHeld,
		Term:      ownership.Term{Scope: e.scope, Holder: e.holder, UID: e.uid, Lease: e.lease, Epoch: e.epoch, State: e.state},
		Detail:    subject + e.holder.String() + " on " + e.scope.String() + formatEnd(e.at, e.why) + "; nothing was sent",
	}
}

// missingHoldRefusal is for a key that no hold has now.
func (g *Gate) missingHoldRefusal(key ownership.Key) *Refusal {
	if ended := g.CheckEnded(key); ended != nil {
		return ended
	}
	return noHoldRefusal()
}

// addLossDetail names the former holder and the end of its lease, if r is for a lost hold.
func (g *Gate) addLossDetail(r *Refusal, h *hold) {
	if r.isLost {
		r.Detail += ". The lease of " + r.Term.Holder.String() + formatEnd(g.lossTime(h, &r.Term), lossReason(&r.Term))
	}
}

func formatEnd(at time.Time, why string) string {
	return " ended at " + timetext.Format(at.UTC()) + " (" + why + ")"
}
