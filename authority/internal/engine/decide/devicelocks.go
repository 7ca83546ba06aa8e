package decide

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Devices is what a transaction knows of devices beside their records. The zero value knows none.
type Devices struct {
	inventory.Rules
	Free *inventory.FreeList
	// Surveys has one for each queue in which this replica has granted. nil: no grant needs one, as in a dry run.
	Surveys map[scope.Scope]PoolSurvey
}

// AddLocks adds what cmds need of devices to their batch. A transaction that locks a device also locks its
// queue, so it can grant a freed device to the next request (I9). For the action Serve on such a queue or on
// one of its devices, the whole queue is loaded.
func (d Devices) AddLocks(b *store.Batch, cmds []Command) {
	inv := d.Free.Inventory()
	for _, c := range cmds {
		if !c.Action.overdue {
			continue
		}
		if found := inv.Find(c.Action.Scope); found != nil {
			b.Whole = appendMissing(b.Whole, inv.QueueOf(found))
		} else if device.IsQueue(c.Action.Scope) {
			b.Whole = appendMissing(b.Whole, c.Action.Scope)
		}
	}
	d.addQueuesAndAliases(b)
}

// Widen adds to a batch what its transaction has lacked. For the last attempt it adds every device that
// a request could need, because the free list has been wrong.
func (d Devices) Widen(b *store.Batch, lacks *MoreLocksError, isLastAttempt bool) {
	b.Scopes = appendMissing(b.Scopes, lacks.Scopes...)
	b.Whole = appendMissing(b.Whole, lacks.Whole...)
	if isLastAttempt {
		b.Scopes = appendMissing(b.Scopes, d.Free.Inventory().ListCandidateScopes(lacks.demands)...)
		for _, demand := range lacks.demands {
			b.Whole = appendMissing(b.Whole, demand.Queue)
		}
	}
	d.addQueuesAndAliases(b)
}

func (d Devices) addQueuesAndAliases(b *store.Batch) {
	inv := d.Free.Inventory()
	var more []scope.Scope
	added := uniqueSet[scope.Scope]{}
	for _, sc := range b.Scopes {
		found := inv.Find(sc)
		if found == nil {
			continue
		}
		added.appendIfNew(&more, inv.QueueOf(found))
		for _, alias := range d.aliasesOf(found) {
			added.appendIfNew(&more, alias.Scope)
		}
	}
	b.Scopes = appendMissing(b.Scopes, more...)
}

func appendMissing(to []scope.Scope, more ...scope.Scope) []scope.Scope {
	if len(more) == 0 {
		return to
	}
	known := make(uniqueSet[scope.Scope], len(to))
	for _, sc := range to {
		known[sc] = true
	}
	for _, sc := range more {
		known.appendIfNew(&to, sc)
	}
	return to
}

// A decision that may not rely on the free list needs the locks of the candidates of a request: the devices
// that match its selectors, and that its node can reach. The other devices stay unlocked (DESIGN 3, Devices).

// areCandidatesLocked reports whether the transaction knows the state of every device that the requests could get.
func (s *txDevices) areCandidatesLocked(requests ...waitqueue.Waiter) bool {
	lacksLock := func(demand inventory.Demand) bool { return !s.isDemandLocked(demand) }
	return !slices.ContainsFunc(s.inventory.ListDemands(requests...), lacksLock)
}

func (s *txDevices) isDemandLocked(demand inventory.Demand) bool {
	isLocked, isKnown := s.lockedDemands[demand]
	if isKnown {
		return isLocked
	}
	isLocked = true
	for d := range s.inventory.ListCandidates(demand) {
		if !s.isLocked(d) {
			isLocked = false
			break
		}
	}
	if s.lockedDemands == nil {
		s.lockedDemands = map[inventory.Demand]bool{}
	}
	s.lockedDemands[demand] = isLocked
	return isLocked
}

// canDecideExactly reports whether the whole queue is loaded, and all candidates of the requests are locked.
func (s *txDevices) canDecideExactly(queue scope.Scope, requests []waitqueue.Waiter) bool {
	return s.isWholeQueueLoaded(queue) && s.areCandidatesLocked(requests...)
}

// lockCandidates runs the transaction again with what canDecideExactly needs.
func (s *txDevices) lockCandidates(queue scope.Scope, requests []waitqueue.Waiter) {
	s.tx.missingLocks = append(s.tx.missingLocks, queue)
	s.tx.missingLocks = append(s.tx.missingLocks, s.inventory.ListCandidateScopes(s.inventory.ListDemands(requests...))...)
	s.tx.missingQueues = append(s.tx.missingQueues, queue)
}

// listRequestsBehindRefusal returns the requests on whose candidates the refusal of w depends. The others
// count only if a device for w is free, because one of them may keep it without need.
func (s *txDevices) listRequestsBehindRefusal(f lease.Facts, w waitqueue.Waiter) []waitqueue.Waiter {
	queue := w.ScopeRequests[0].Scope
	offer := s.offerDevices(f, queue)
	for _, ask := range w.Devices {
		for d := range offer.listFitting(ask.Wanted()) {
			if s.known.MayUse(w, d) {
				return s.tx.waitersFor([]scope.Scope{queue})
			}
		}
	}
	return []waitqueue.Waiter{w}
}

// lockForRecheck makes a Serve that names only a queue of devices lock the candidates of all its waiters, if
// their recheck is due. The sweeper also serves that queue for a waiter that has timed out or is silent.
func (s *txDevices) lockForRecheck(f lease.Facts, scopes []scope.Scope) {
	queue := scopes[0]
	if len(scopes) > 1 || !device.IsQueue(queue) {
		return
	}
	if s.tx.loaded.Scopes[s.tx.scopeID(queue)].DueAt.After(f.Now) {
		return
	}
	waiting := s.tx.waitersFor(scopes)
	if s.areCandidatesLocked(waiting...) {
		return
	}
	s.lockCandidates(queue, waiting)
	// If the next attempt lacks devices again, other replicas are adding waiters. They must not make it fail.
	s.demands = append(s.demands, inventory.Demand{Queue: queue})
}

// listPossibleDemands covers the devices that a later attempt can lack, whatever state it finds them in.
func (s *txDevices) listPossibleDemands() []inventory.Demand {
	demands := slices.Clone(s.demands)
	for _, queue := range s.queues {
		if !slices.Contains(s.tx.missingLocks, queue) {
			continue
		}
		var waiting []waitqueue.Waiter
		loaded := s.tx.loaded.Queues[s.tx.scopeID(queue)]
		for _, id := range slices.Concat(loaded.Next, loaded.Parked) {
			waiting = append(waiting, s.tx.loaded.Waiters[id])
		}
		demands = append(demands, s.inventory.ListDemands(waiting...)...)
		if !s.isWholeQueueLoaded(queue) {
			demands = append(demands, inventory.Demand{Queue: queue})
		}
	}
	seen := uniqueSet[inventory.Demand]{}
	var distinct []inventory.Demand
	for _, demand := range demands {
		seen.appendIfNew(&distinct, demand)
	}
	return distinct
}

// The record of a queue of devices has the version of the inventory under which they are granted: its digest
// and a counter. A replica stores the version of its own inventory, and then reads what is in use. While that
// version stays, no replica grants under another inventory, so no alias can be added (DESIGN 3, Devices).

// VerbAnnounceInventory is the command that stores the version of an inventory.
const VerbAnnounceInventory Verb = "announce-inventory"

// PoolSurvey is what a replica has read about the devices of one queue.
type PoolSurvey struct {
	Inventory  *inventory.Inventory
	Generation epoch.Generation // a data loss can bring former uses back
	Version    string           // the version of the queue before the read
	Aliases    *inventory.Aliases
}

// SurveyNeededError says that a device cannot be granted before the replica has a new PoolSurvey.
type SurveyNeededError struct {
	Queue      scope.Scope
	Generation epoch.Generation
	Stored     string // the version that the queue has
	Needed     string // equal to Stored if that is a version of this inventory
}

func (e *SurveyNeededError) Error() string {
	return fmt.Sprintf("decide: the inventory of %s has changed", e.Queue.Tenant())
}

// AnnounceInventory stores the version that e needs, unless another replica has been faster.
func AnnounceInventory(e *SurveyNeededError) Action {
	return Action{
		Verb:  VerbAnnounceInventory,
		Scope: e.Queue,
		rule: func(f lease.Facts, _ lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			done := lease.Answer{Code: lease.Done}
			if c.Scope.Listing != e.Stored || f.Generation != e.Generation {
				return lease.Change{}, done
			}
			c.Scope.Listing = e.Needed
			return lease.Change{Scope: &c.Scope}, done
		},
	}
}

// nextVersion returns stored if it has the digest. Otherwise it raises the counter, so no version is used twice.
func nextVersion(stored, digest string) string {
	storedDigest, counter, _ := strings.Cut(stored, "/")
	if storedDigest == digest {
		return stored
	}
	n, _ := strconv.Atoi(counter) // 0 before the first version
	return digest + "/" + strconv.Itoa(n+1)
}

// requireSurvey fails the transaction unless the replica knows all aliases of d.
func (s *txDevices) requireSurvey(f lease.Facts, d *inventory.Device) {
	if s.known.Surveys == nil {
		return
	}
	queue := s.inventory.QueueOf(d)
	survey := s.known.Surveys[queue]
	stored := s.tx.scopeRecord(queue).Listing
	if survey.Inventory == s.inventory && survey.Generation == f.Generation && survey.Version == stored {
		return
	}
	s.surveyNeeded = &SurveyNeededError{
		Queue:      queue,
		Generation: f.Generation,
		Stored:     stored,
		Needed:     nextVersion(stored, s.inventory.DigestOf(queue)),
	}
}

// aliasesIn returns nil if the queue has no survey for the inventory in force.
func (d Devices) aliasesIn(queue scope.Scope) *inventory.Aliases {
	if survey := d.Surveys[queue]; survey.Inventory == d.Free.Inventory() {
		return survey.Aliases
	}
	return nil
}

// aliasesOf returns the known aliases of a device of the inventory.
func (d Devices) aliasesOf(listed *inventory.Device) []inventory.Alias {
	return d.aliasesIn(d.Free.Inventory().QueueOf(listed)).Of(listed.Scope)
}

// RecordEndedAliases saves later transactions the locks of aliases whose use has ended.
func (d Devices) RecordEndedAliases(ended []scope.Scope) {
	for _, survey := range d.Surveys {
		for _, sc := range ended {
			survey.Aliases.Remove(sc)
		}
	}
}

// listEndedAliases returns the locked aliases that are not in use under an outdated listing any more.
func (s *txDevices) listEndedAliases() []scope.Scope {
	var out []scope.Scope
	for _, queue := range s.queues {
		aliases := s.known.aliasesIn(queue)
		for sc := range s.tx.ids {
			if aliases.Has(sc) && !s.hasOutdatedListing(sc) {
				out = append(out, sc)
			}
		}
	}
	return out
}
