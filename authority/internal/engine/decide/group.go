package decide

import (
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// cancelPrevious replaces the other requests of the group: waiting ones leave the queue,
// and running ones are asked to stop. If one of them cannot be replaced, the request is
// refused and nothing changes (FC-32). The same is true of a request that could not run
// itself. While the group is closed to the request, running ones continue.
func (s *txState) cancelPrevious(f lease.Facts, w waitqueue.Waiter, r Submission) *lease.Answer {
	if r.Wait <= 0 {
		return &lease.Answer{
			Code:   lease.Rejected,
			Reason: lease.InvalidRequest,
			Detail: "wait 0: mode cancel-previous needs a wait, because the former holder must stop first",
		}
	}
	refusal, _ := s.checkAllScopes(f, w)
	isRejected := refusal != nil && refusal.Code == lease.Rejected
	isClosed := refusal != nil && refusal.Closed()
	switch {
	case isClosed && !s.waitsForClosedScopes(f, w, r):
		return nil // grantOrQueue refuses it like any other request
	case isRejected && !isClosed:
		return refusal
	}
	waiting, refused := s.listReplaceableWaiters(f, w)
	if refused != nil {
		return refused
	}
	by := fmt.Sprintf("%s %s", w.Holder.Kind, w.Holder.ID) // the format that lease.HolderOf parses
	s.replaceWaiting(f, w, waiting)
	if isClosed {
		return nil
	}
	for _, a := range w.ScopeRequests {
		for _, l := range slices.Clone(s.leasesOf(s.scopeID(a.Scope))) {
			if l.Units() == 0 {
				continue
			}
			at := Action{Scope: a.Scope}
			c := s.buildCase(at)
			ch := f.Supersede(s.policyOf(a.Scope), c, l, by)
			s.applyChange(at, ch, c.Apply(ch))
		}
	}
	return nil
}

// listReplaceableWaiters lists the requests that wait for the scopes of w, or returns the refusal
// when one of the group cannot be replaced.
func (s *txState) listReplaceableWaiters(f lease.Facts, w waitqueue.Waiter) ([]waitqueue.Waiter, *lease.Answer) {
	waiting := s.waitersFor(w.Scopes())
	for _, other := range waiting {
		if !s.areAllScopesLocked(other) { // it waits for other scopes too, and has to leave their queues
			s.missingLocks = append(s.missingLocks, other.Scopes()...)
		}
		if !other.Supersedable {
			why := s.explainEarlierPolicy(other.Operation, other.Scopes()...)
			return nil, &lease.Answer{
				Code:   lease.Rejected,
				Reason: lease.NotSupersedable,
				Detail: fmt.Sprintf("%s is waiting and cannot be replaced%s; use --mode queue to wait behind it", other.Holder, why),
			}
		}
		if isOlderThanOrdinal(w, other.Ordinal) {
			return nil, outdatedRefusal(w, other.Holder, other.Ordinal, "waiting")
		}
		if other.Mode == lease.ModeCancelPrevious && w.Supersedable && w.IsOlderThan(other) {
			return nil, new(replacedByNewerRefusal(w, other))
		}
	}
	if len(s.missingLocks) > 0 {
		return nil, &lease.Answer{Code: lease.Busy} // never sent: the transaction runs again with more locks
	}
	for _, a := range w.ScopeRequests {
		for _, l := range s.leasesOf(s.scopeID(a.Scope)) {
			switch {
			case l.IsEnding(), l.Units() == 0:
				continue // it ends anyway, or blocks no request
			case l.IsDelegation():
				continue // its node is silent, or recallForRequest would have responded
			case !l.Supersedable:
				return nil, s.notSupersedableRefusal(f, l)
			case isOlderThanOrdinal(w, l.Ordinal):
				return nil, outdatedRefusal(w, l.Holder, l.Ordinal, "running")
			case wouldHaveCancelled(l, w):
				detail := fmt.Sprintf("by %s, which asked later and is running already", l.Holder)
				return nil, &lease.Answer{Code: lease.Rejected, Reason: lease.ReplacedByNewer, Detail: detail}
			}
		}
	}
	return waiting, nil
}

// markCancelsBefore is on a lease that was requested in mode cancel-previous. It says when its job first asked.
const markCancelsBefore lease.Mark = "cancels-before"

func addCancelsBeforeMark(w waitqueue.Waiter, ch *lease.Change, granted *lease.Lease) {
	if w.Mode != lease.ModeCancelPrevious {
		return
	}
	addGrantMark(ch, granted, markCancelsBefore, w.FirstAskedAt().UTC().Format(time.RFC3339Nano))
}

// wouldHaveCancelled reports whether the job of l would have replaced w, had the two arrived in order. A sidecar
// that stops can hold w back for minutes.
func wouldHaveCancelled(l lease.Lease, w waitqueue.Waiter) bool {
	askedAt, err := time.Parse(time.RFC3339Nano, l.Marks[markCancelsBefore])
	if err != nil { // its job has another mode
		return false
	}
	if askedAt.After(w.EnqueuedAt) { // the clock was set back, so every new request would look older
		return false
	}
	running := waitqueue.Waiter{
		Node:    l.Node,
		Holder:  l.Holder,
		Lineage: l.Lineage,
		Ordinal: l.Ordinal,
		AskedAt: askedAt,
	}
	return w.Supersedable && w.IsOlderThan(running)
}

// checkMissedCancel refuses a request that arrives after one in mode cancel-previous, but whose earlier wait
// puts it before that one. It would have been replaced, had they arrived in order. Without the refusal it would
// get the scope that the other has freed, and nothing would ask it to stop.
func (s *txState) checkMissedCancel(f lease.Facts, w waitqueue.Waiter, r Submission) *lease.Answer {
	joinsQueue := w.Mode == lease.ModeQueue && r.Wait > 0
	continuesWork := w.Heir || w.Continues || w.Finishing
	if !joinsQueue || !w.Supersedable || continuesWork {
		return nil
	}
	s.ensureQueueHeads(f, w)
	for _, a := range w.ScopeRequests {
		first, exists := s.lookupWaiter(s.queues.heads[s.scopeID(a.Scope)].first.ID)
		if !exists || first.Mode != lease.ModeCancelPrevious || !w.Takes(a) {
			continue
		}
		askedLater := w.FirstAskedAt().After(first.FirstAskedAt()) // the other can have lost its queue position
		mayGoFirst := askedLater || w.Priority > first.Priority || isOlderThanOrdinal(first, w.Ordinal)
		if isEarlierKey(w.Key(), first.Key()) && !mayGoFirst {
			return new(replacedByNewerRefusal(w, first))
		}
	}
	return nil
}

// isOlderThanOrdinal reports whether w is older than work with this ordinal. A rollback goes back on purpose.
func isOlderThanOrdinal(w waitqueue.Waiter, ordinal uint64) bool {
	return w.Ordinal != 0 && w.Ordinal < ordinal && !w.Rollback
}

// outdatedRefusal rejects a request whose ordinal is lower than that of a waiting or running one.
func outdatedRefusal(w waitqueue.Waiter, other lease.Holder, ordinal uint64, does string) *lease.Answer {
	return &lease.Answer{
		Code:   lease.Rejected,
		Reason: lease.Outdated,
		Detail: fmt.Sprintf("ordinal %d: %s with the higher ordinal %d is %s already", w.Ordinal, other, ordinal, does),
	}
}

func (s *txState) notSupersedableRefusal(f lease.Facts, l lease.Lease) *lease.Answer {
	v, _ := s.lookupSession(l.Session)
	return &lease.Answer{
		Code:   lease.Rejected,
		Reason: lease.NotSupersedable,
		Epoch:  l.Epoch,
		Holder: f.Summarize(l, v),
		Detail: fmt.Sprintf("%s is running and cannot be replaced%s; use --mode queue to wait for it", l.Holder, s.explainEarlierPolicy(l.Operation(), l.Scope)),
	}
}

// explainEarlierPolicy returns a clause for work that is not supersedable although its policies are, or "".
// A reload must not reach such work: its sidecar may have let a rollback share the lease, because nothing
// could supersede that.
func (s *txState) explainEarlierPolicy(operation lease.Operation, scopes ...scope.Scope) string {
	isForbidden := slices.ContainsFunc(scopes, func(sc scope.Scope) bool { return !s.policyOf(sc).Supersedable })
	if isForbidden || operation.Final() {
		return ""
	}
	return ", because it was not supersedable when it asked, and a new policy applies only to its next request"
}

// checkSelfDeadlock refuses a request for what its own operation holds elsewhere: it
// would wait for itself (FC-33).
func (s *txState) checkSelfDeadlock(f lease.Facts, w waitqueue.Waiter) *lease.Answer {
	if w.Lineage == "" || w.Heir {
		return nil
	}
	for _, a := range w.ScopeRequests {
		for _, l := range s.leasesRelatedTo(w, a.Scope) {
			if lease.PartOf(w.Lineage, l.Lineage) && l.Units() > 0 && !l.IsKeep() {
				v, _ := s.lookupSession(l.Session)
				if f.IsInGrace(s.policyOf(a.Scope), l, v) { // the lease ends without its holder's help
					continue
				}
				if l.EndReason == lease.HistoryWasCut && l.Holder == w.Holder { // the job has given it up, and asks again
					continue
				}
				detail := fmt.Sprintf("%s would wait for its own operation %s: %s holds %s", w.Holder, l.Lineage, l.Holder, a.Scope)
				if w.Options.Shared && l.IsShared() {
					detail += "; give each shared job a lineage of its own"
				}
				return &lease.Answer{
					Code:   lease.Rejected,
					Reason: lease.SelfDeadlock,
					Epoch:  l.Epoch,
					Holder: f.Summarize(l, v),
					Detail: detail,
				}
			}
		}
	}
	return nil
}

// checkDeadlock refuses a wait that could only end when the waiter itself proceeds
// (DESIGN 3, Request 5; FC-107).
func (s *txState) checkDeadlock(w waitqueue.Waiter) *lease.Answer {
	enclosing := s.enclosingLeases(w.Lineage)
	if len(enclosing) == 0 { // no operation links it to a lease
		return nil
	}
	waiting := append(s.deadlockCandidates(), s.parkIfKept(w))
	_, inheritance := s.findInheritedScope(w)
	if inheritance != "" || !isLineageWaitedFor(enclosing, waiting) {
		return nil
	}
	cycle := s.findDeadlock(waiting, w.Party())
	if cycle == nil {
		return nil
	}
	return &lease.Answer{
		Code:   lease.Rejected,
		Reason: lease.Deadlock,
		Detail: waitqueue.DescribeDeadlock(cycle),
	}
}

func (s *txState) findDeadlock(waiting []waitqueue.Waiter, party string) []string {
	waits := map[string]bool{} // only these operations can be part of a cycle
	for i := range waiting {
		for _, lineage := range lease.Wholes(waiting[i].Lineage) {
			waits[lineage] = true
		}
	}
	held := s.selectLineageLeases(func(lineage string) bool { return waits[lineage] })
	units := func(sc scope.Scope) int { return s.policyOf(sc).Slots() }
	return waitqueue.FindDeadlock(waiting, held, units, s.devices.known.FindBlockingDevice(s.devices.inventory), party)
}

// isLineageWaitedFor reports whether any request may wait for the leases of an operation. If none
// does, its new request cannot deadlock, and the slower search for a cycle is skipped.
func isLineageWaitedFor(enclosing []lease.Lease, waiting []waitqueue.Waiter) bool {
	holds := map[scope.Scope]bool{}
	for _, l := range enclosing {
		if l.Units() > 0 {
			holds[l.Scope] = true
		}
	}
	return len(holds) > 0 && slices.ContainsFunc(waiting, func(other waitqueue.Waiter) bool {
		return other.AsksForDevices() || slices.ContainsFunc(other.ScopeRequests, func(a waitqueue.ScopeRequest) bool { return holds[a.Scope] })
	})
}

// deadlockCandidates returns the waiters that could be part of a deadlock, with the changes of the
// commands so far.
func (s *txState) deadlockCandidates() []waitqueue.Waiter {
	var out []waitqueue.Waiter
	seen := map[string]bool{}
	add := func(w waitqueue.Waiter) {
		current, ok := s.lookupWaiter(w.ID)
		if !ok {
			current = w
		}
		if !seen[w.ID] && current.State == waitqueue.Waiting && !s.queues.newRequests[w.ID] {
			seen[w.ID] = true
			out = append(out, current)
		}
	}
	for _, w := range s.loaded.Ring {
		add(w)
	}
	for _, w := range s.queues.changed.all() {
		add(w)
	}
	return out
}

// lineageLeases returns the leases of operations that may hold more than one.
func (s *txState) lineageLeases() []lease.Lease {
	return s.selectLineageLeases(func(lineage string) bool { return lineage != "" })
}

// enclosingLeases returns those of lineageLeases that an operation holds, or one that it is a part of.
func (s *txState) enclosingLeases(part string) []lease.Lease {
	if part == "" {
		return nil
	}
	return s.selectLineageLeases(func(lineage string) bool { return lease.PartOf(part, lineage) })
}

// selectLineageLeases copies only the wanted leases, because it runs for each new job of a batch.
func (s *txState) selectLineageLeases(isWanted func(lineage string) bool) []lease.Lease {
	var out []lease.Lease
	for i := range s.loaded.LineageLeases {
		l := &s.loaded.LineageLeases[i]
		if _, changed := s.leases.rows[l.ID]; !changed && isWanted(l.Lineage) {
			out = append(out, *l)
		}
	}
	for _, id := range s.leases.order {
		if isWanted(s.leases.rows[id].Lineage) && s.leases.rows[id].State != lease.Ended {
			out = append(out, s.leases.rows[id])
		}
	}
	return out
}

// operation is what a request belongs to.
type operation struct {
	lineage, node string
	tenants       []string // the tenants that the request names
}

func operationOf(w waitqueue.Waiter) operation {
	return operation{lineage: w.Lineage, node: w.Node, tenants: store.TenantsOf(w.Scopes())}
}

// holds reports whether l is a lease or a keep of the operation, or of one that it is a part of. Another
// tenant may use the same name for its own operation (I10).
func (o operation) holds(l lease.Lease) bool {
	return lease.PartOf(o.lineage, l.Lineage) && (l.Node == o.node || slices.Contains(o.tenants, l.Scope.Tenant()))
}

// nestingDepth counts the lineages that hold or keep something, of the operation and those that it is a part of.
func (s *txState) nestingDepth(o operation) int {
	levels := map[string]bool{}
	for _, l := range s.enclosingLeases(o.lineage) {
		if o.holds(l) {
			levels[l.Lineage] = true
		}
	}
	return len(levels)
}
