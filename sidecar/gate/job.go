package gate

import (
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// ListJobHolds returns the holds to which a call of one hold belongs: those of its job for which mayUse is true.
// The named one is the first, if it is among them and still held. The refusal is for such a lease that the job has
// lost. A call has to pass Admit for each of the holds.
func (g *Gate) ListJobHolds(key ownership.Key, mayUse func(ownership.Term) bool) ([]ownership.Term, *Refusal) {
	var holds []ownership.Term
	addIfHeld := func(t ownership.Term) {
		if isHeldOrLost(t.State) && mayUse(t) {
			holds = append(holds, t)
		}
	}
	addIfHeld(g.Term(key))
	job := g.findJob(key)
	if job == nil {
		return holds, nil
	}
	for _, other := range job.Held {
		if other != key {
			addIfHeld(g.Term(other))
		}
	}
	for _, lost := range job.Lost {
		if mayUse(lost) {
			return holds, lostInJobRefusal(&lost, key)
		}
	}
	return holds, nil
}

// AdmitRunning admits a call that has begun under another lease of the job. It passes while CheckRunning does, as if
// it had begun at the grant. Call Done on the Permit.
func (g *Gate) AdmitRunning(key ownership.Key) (Permit, *Refusal) {
	return g.admitIf(key, func(p Permit) *Refusal {
		if p.Term().State.IsHeld() {
			return p.CheckRunning()
		}
		return p.Check()
	}, admitOptions{})
}

// SharesJob reports whether the calls of a hold can belong to other leases too. It allocates nothing.
func (g *Gate) SharesJob(key ownership.Key) bool { return g.findJob(key) != nil }

// PrecedesLoss reports whether something that the job of a hold has sent at that time may belong to a lost lease which
// ListJobHolds no longer names. Call it after that.
func (g *Gate) PrecedesLoss(key ownership.Key, sentAt boottime.Instant) bool {
	e := g.findEntry(key)
	return e != nil && e.LossEndedAt != 0 && sentAt <= e.LossEndedAt
}

func (g *Gate) findJob(key ownership.Key) *node.JobLeases {
	if e := g.findEntry(key); e != nil {
		return e.Job
	}
	return nil
}

func (g *Gate) findEntry(key ownership.Key) *node.Entry {
	if h := g.findHold(key); h != nil {
		return h.entry.Load()
	}
	return nil
}

// isHeldOrLost is false for a hold whose grant or release is published a moment after or before its job.
func isHeldOrLost(s ownership.State) bool {
	return s.IsHeld() || s == ownership.Lost
}

func lostInJobRefusal(lost *ownership.Term, named ownership.Key) *Refusal {
	r := lostRefusal(lost)
	if lost.Key != named {
		r.Detail += ". That scope belongs to this job, and may use the provider. Acquire it again, or end the job"
	}
	return r
}
