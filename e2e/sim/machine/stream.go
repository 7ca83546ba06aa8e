package machine

import (
	"cmp"
	"slices"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// stream is the connection of a job to a process, as the local API serves it.
type stream struct {
	*process
	job  *Job
	key  ownership.Key
	lost bool // by its last notice
}

// open starts the request of a job, or attaches to its hold.
func (s *stream) open() {
	var a node.Answer
	switch j := s.job; {
	case j.State == Waiting:
		a = s.step(j.request())
		s.key = a.Hold
	case len(j.keys) == 0:
		return
	case j.plan.Bound:
		s.key = j.keys[0]
	default:
		s.key = j.keys[0]
		held, _ := s.node.Held(s.key)
		a = s.step(node.Attach{Hold: s.key, Binding: j.binding(held.Binding.Work)})
	}
	switch n, known := s.node.Notice(s.key); {
	case s.Dead():
	case a.Err != nil || !known:
		s.job.actor.After(0, s.job.giveUp)
	default:
		s.streams = append(s.streams, s)
		s.send(&n)
	}
}

// tell hands the news of a step to the callers.
func (p *process) tell(w *node.Work) {
	for _, s := range p.streams {
		for i := range w.Tell {
			if w.Tell[i].Key == s.key {
				s.send(&w.Tell[i])
			}
		}
		if w.Trust == nil {
			continue
		}
		if n, ok := p.node.Renewal(s.key); ok {
			s.send(&n)
		}
	}
}

func (s *stream) send(n *node.Notice) {
	heard := newsOf(n)
	s.job.startChecksIfBlocked(n)
	s.lost = n.Lost()
	s.job.command.limit = cmp.Or(heard.deadline, s.job.command.limit)
	s.job.actor.After(0, func() { s.job.hear(s, heard) })
	if n.Final && !s.job.plan.Bound {
		s.After(0, s.end)
	}
}

// end abandons the hold. Nothing happens to one that was released or is detached.
func (s *stream) end() {
	if slices.Contains(s.streams, s) {
		s.streams = without(s.streams, s)
		isDetached := s.job.isAcquire() && len(s.job.grants) > 0
		if !isDetached {
			s.step(node.Abandon{Hold: s.key})
		}
	}
}

// close follows the end of the connection.
func (s *stream) close() {
	if s.end(); s.lost && s.serves() {
		s.step(node.Silent{Hold: s.key})
	}
}

// news is what a job reads from a notice.
type news struct {
	keys       []ownership.Key
	leases     []leaseToken
	deadline   boottime.Instant // the earliest; zero: none
	grace      graceNews
	request    string // its name in the queue
	offered    string // leases that wait for a claim
	owned      bool
	superseded bool
	over       bool // any of its holds
	lost       bool // the same
	given      bool // all of them
	unstored   bool // the keeper acknowledges its success only after the write
	endedEarly bool // by the authority
	elsewhere  bool // another site owns a scope
}

type leaseToken struct {
	id    string
	epoch epoch.Epoch
}

func terms(n *node.Notice) []ownership.Term { return append([]ownership.Term{n.Term}, n.More...) }

func newsOf(n *node.Notice) news {
	out := news{owned: true, lost: n.Lost(), given: n.Given(), unstored: n.CarriesSuccess}
	out.add(&n.Term)
	for i := range n.More {
		out.add(&n.More[i])
	}
	out.grace = graceNewsOf(n)
	return out
}

func (n *news) add(t *ownership.Term) {
	n.keys, n.leases = append(n.keys, t.Key), append(n.leases, leaseToken{t.Lease, t.Epoch})
	if t.Deadline != 0 {
		n.deadline = min(cmp.Or(n.deadline, t.Deadline), t.Deadline)
	}
	if t.Place != nil {
		n.request = t.Place.Request
	}
	if t.State == ownership.Acquiring {
		n.offered += t.Lease
	}
	n.owned = n.owned && t.State == ownership.Owned
	n.superseded = n.superseded || t.SupersededBy != ""
	n.endedEarly = n.endedEarly || t.State == ownership.Lost && (t.Reason == ownership.Revoked || t.Reason == ownership.SiteUnconfirmed)
	n.elsewhere = n.elsewhere || t.Reason == ownership.OtherSite
	n.over = n.over || t.State == ownership.Lost || t.State == ownership.Unowned
}
