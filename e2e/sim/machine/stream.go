package machine

import (
	"cmp"
	"slices"
	"time"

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

	hasLostRelay bool
}

// open starts the request of a job, or attaches to its hold.
func (s *stream) open() {
	var a node.Answer
	j := s.job
	switch {
	case j.State == Waiting:
		a = s.handleEvent(j.buildRequest())
		s.key = a.Hold
	case len(j.keys) == 0:
		return
	case j.plan.Bound:
		s.key = j.keys[0]
	default:
		s.key = j.keys[0]
		held, _ := s.node.Held(s.key)
		binding := j.binding(held.Binding.Work)
		binding.Remote = held.Binding.Remote
		a = s.handleEvent(node.Attach{Hold: s.key, Binding: binding})
	}
	n, known := s.node.Notice(s.key)
	switch {
	case s.Dead():
	case a.Err != nil || !known:
		s.job.actor.After(0, s.job.giveUp)
	default:
		s.streams = append(s.streams, s)
		s.sendNotice(&n)
	}
}

// notifyCallers hands the news of a step to the callers.
func (p *process) notifyCallers(w *node.Work) {
	for _, s := range p.streams {
		for i := range w.Tell {
			if w.Tell[i].Key == s.key {
				s.sendNotice(&w.Tell[i])
			}
		}
		if w.Trust == nil {
			continue
		}
		if n, ok := p.node.Renewal(s.key); ok {
			s.sendNotice(&n)
		}
	}
}

func (s *stream) sendNotice(n *node.Notice) {
	heard := holdStatusOf(n)
	s.job.startChecksIfBlocked(n)
	s.checkSilentLoss(n)
	s.checkSilenceNotice(n)
	s.lost = n.Lost()
	if heard.deadline > s.job.command.limit { // an earlier one can be from the cache of a former process
		s.job.command.limitBudget = s.budget
	}
	s.job.command.limit = cmp.Or(heard.deadline, s.job.command.limit)
	s.job.actor.After(0, func() { s.job.onHoldStatus(s, heard) })
	if n.Final && !s.job.plan.Bound {
		s.After(0, s.abandonHold)
	}
}

// abandonHold abandons the hold. Nothing happens to one that was released or is detached.
func (s *stream) abandonHold() {
	if slices.Contains(s.streams, s) {
		s.streams = without(s.streams, s)
		isDetached := s.job.isAcquire() && len(s.job.grants) > 0
		if !isDetached {
			s.handleEvent(node.Abandon{Hold: s.key})
		}
	}
}

// close follows the end of the connection.
func (s *stream) close() {
	s.abandonHold()
	if s.lost && s.isServing() {
		s.handleEvent(node.Silent{Hold: s.key})
	}
}

// holdStatus is what a job reads from a notice.
type holdStatus struct {
	keys        []ownership.Key
	leases      []leaseToken
	deadline    boottime.Instant // the earliest; zero: none
	grace       graceStatus
	request     string // its name in the queue
	offered     string // leases that wait for a claim
	owned       bool
	superseded  bool
	anyEnded    bool // any of its holds
	lost        bool // the same
	isReleasing bool // the same
	allReleased bool // all of them
	unstored    bool // the keeper acknowledges its success only after the write
	endedEarly  bool // by the authority
	elsewhere   bool // another site owns a scope

	isSelfDeadlock    bool // its request has ended for that reason
	keepAliveInterval time.Duration
}

type leaseToken struct {
	id    string
	epoch epoch.Epoch
}

func listTerms(n *node.Notice) []ownership.Term { return append([]ownership.Term{n.Term}, n.More...) }

func holdStatusOf(n *node.Notice) holdStatus {
	out := holdStatus{owned: true, lost: n.Lost(), allReleased: n.Given(), unstored: n.CarriesSuccess}
	out.addTerm(&n.Term)
	for i := range n.More {
		out.addTerm(&n.More[i])
	}
	out.grace = graceStatusOf(n)
	out.keepAliveInterval = n.KeepAliveInterval
	return out
}

func (n *holdStatus) addTerm(t *ownership.Term) {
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
	n.isReleasing = n.isReleasing || t.State == ownership.Releasing
	n.superseded = n.superseded || t.SupersededBy != ""
	byAuthority := t.Reason == ownership.Revoked || t.Reason == ownership.SiteUnconfirmed
	n.endedEarly = n.endedEarly || t.State == ownership.Lost && byAuthority
	n.elsewhere = n.elsewhere || t.Reason == ownership.OtherSite
	n.isSelfDeadlock = n.isSelfDeadlock || t.Reason == ownership.SelfDeadlock
	n.anyEnded = n.anyEnded || t.State == ownership.Lost || t.State == ownership.Unowned
}
