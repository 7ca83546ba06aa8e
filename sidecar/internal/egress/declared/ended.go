package declared

import (
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

// RejectEnded records the effect of a hold that has ended, and returns its refusal. It returns nil if the gate
// remembers no such hold, or if mayUse rejects the user of that hold.
func (d *Effects) RejectEnded(a Declaration, mayUse func(uid uint32) bool) *gate.Refusal {
	ended := egress.CheckEndedFor(d.cfg.Gate, a.Hold, mayUse)
	if ended == nil {
		return nil
	}
	d.lifecycle.WithTraceParent(a.Trace).Refuse(a.toEffect(), ended)
	return ended
}
