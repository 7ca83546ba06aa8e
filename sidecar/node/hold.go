package node

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// hold is one scope of a request.
type hold struct {
	number  uint64 // orders the holds of a node
	request *request
	wanted  Ask
	stage   stage
	term    ownership.Term // without what the Trust adds
	grant
	endState
}

// grant is what a hold knows of its lease. A request that is made again begins without one.
type grant struct {
	lease       string           // chosen before the request is sent
	version     lease.SetVersion // an older set cannot have the lease yet
	since       time.Time
	limit       boottime.Instant // its latest deadline; zero: none
	limitedBy   string           // what sets that limit, if the authority has said so
	reliance    reliance
	options     LeaseOptions
	live        bool               // it needs no claim
	livePolicy  lease.OnUncleanEnd // with live; empty: the authority has named none
	shared      bool               // the lease was another hold's before
	fromRestart bool               // the lease is from the previous process
	suspended   bool               // it has outlasted its hard deadline
	sealed      *SealedGrant       // nil: this process has no receipt for the lease
	delegation  *delegation        // under which this node has granted the lease; nil: the authority has
}

// reliance says whether the node relies on a lease.
type reliance uint8

const (
	unused   reliance = iota // not yet
	renewed                  // for as long as the session
	lapsed                   // not any more: its deadlines stay as they are
	orphaned                 // its session has ended, so there is nobody to release to
)

// endState is what is known about the end of a hold.
type endState struct {
	endReason       lease.EndReason // the reason that its release gives
	ending          Ending
	sharerSucceeded bool   // a hold that has left its lease has succeeded
	unfenced        bool   // the gate is known to have admitted no request under its lease
	keeps           bool   // its release asks for a keep
	noHandOnReason  string // why the scope was not handed on
	reset           Reset  // the outcome of its reset hook
	refusedAt       uint64 // number of the last message before its release was rejected; 0 once a later set lists the lease
	activity        activity
	graceUntil      boottime.Instant // by then this process has read a release that arrived while it was paused
	callerLeft      bool             // the caller needs to learn nothing more
	waitingRelease  *Ending          // its caller has asked for it while the hold was suspended

	// These are for the history of the scope. They are not stored, so a restart makes them unknown.
	jobResult  lease.JobResult
	sentWrites lease.WriteCount
}

func (h *hold) isRenewed() bool { return h.reliance == renewed }

func (h *hold) isGranted() bool { return h.stage != asked && h.term.Lease != "" }

// carriesSuccess reports whether the release of h says that its ordinal has succeeded. The
// caller of a lost hold is told of the loss instead.
func (h *hold) carriesSuccess() bool {
	return h.ending.Succeeded && h.request.Ordinal != 0 && h.term.State != ownership.Lost
}

// matchesEpoch reports whether l, which has the id of its lease, is the same grant. After a restore
// the authority can grant one request a second time, with the same id and a higher epoch.
func (h *hold) matchesEpoch(l *lease.Lease) bool {
	// A set lists a use as its delegation, or under its own id if the response to its conversion is late.
	if h.isUse() && l.ID != h.lease {
		return h.delegation.LeaseRef == leaseToRef(l)
	}
	return !h.isGranted() || h.term.Epoch == l.Epoch
}

// isFinal reports whether the caller has seen the last state.
func (h *hold) isFinal() bool {
	return h.term.State == ownership.Lost || h.term.State == ownership.Unowned
}

func (h *hold) leaseRef() LeaseRef { return RefOf(h.term) }

func (h *hold) gateEntry() Entry {
	e := Entry{Term: h.term, Renewed: h.isRenewed(), Limit: h.limit, Pausable: h.hasGrace(), Restored: h.fromRestart}
	if e.Pausable && h.isPausable() {
		e.Term.PausedCommand = h.request.Binding.commandID()
	}
	return e
}

// holdsForKey lists the holds that the key of h stands for. The key of the first hold stands for
// the whole request, and so does any key while the request waits.
func (h *hold) holdsForKey() []*hold {
	if h == h.request.holds[0] || h.stage.isUnopened() {
		return h.request.holds
	}
	return []*hold{h}
}

type holdSet map[*hold]bool

func (g holdSet) oldestFirst() []*hold {
	if len(g) == 0 {
		return nil
	}
	return slices.SortedFunc(maps.Keys(g), compareByAge)
}

// addToSet adds h to one of several sets.
func addToSet[K comparable](sets map[K]holdSet, k K, h *hold) {
	if sets[k] == nil {
		sets[k] = holdSet{}
	}
	sets[k][h] = true
}

// removeFromSet removes h from one of several sets, and the set with its last hold.
func removeFromSet[K comparable](sets map[K]holdSet, k K, h *hold) {
	delete(sets[k], h)
	if len(sets[k]) == 0 {
		delete(sets, k)
	}
}

func compareByAge(a, b *hold) int { return cmp.Compare(a.number, b.number) }
