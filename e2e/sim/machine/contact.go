package machine

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/judge"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// contact is an undisturbed exchange with the authority that began with a heartbeat.
type contact struct {
	since time.Duration
	ended []*judge.Grant // with a success, and without a hold at that time
}

// trackContact tells the judge which successes the node has had the chance to report: their holds had
// ended at one renewal, and by the next one every message has got a response.
func (w *watch) trackContact(q *pendingMessage, r *node.Reply) {
	isRejected := r.Answer.Code == lease.Rejected || r.Set.Refused != lease.NoReason
	switch {
	case r.Err != nil || isRejected || r.Answer.Code == lease.Provisional:
		w.contact = contact{}
	case q.Beat == nil:
	case len(w.uplink.pending) > 0 || len(w.cache.queue) > 0 || w.agenda.Now()-q.firstSentAt > time.Second: // the core may have given it up
		w.contact = contact{}
	default:
		for _, g := range w.contact.ended {
			g.NoteContact(w.contact.since)
		}
		w.noteSurvivorContact(w.contact.since)
		w.contact = contact{since: q.firstSentAt, ended: slices.DeleteFunc(slices.Clone(w.succeeded), func(g *judge.Grant) bool {
			return slices.ContainsFunc(w.disk.cache.Holds, func(h node.HoldRecord) bool { return h.Lease == g.LeaseID() })
		})}
	}
}
