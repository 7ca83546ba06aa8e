package node

import (
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Event is something that has happened to a node.
type Event interface{ apply(*Node) }

// What callers do. The key of the first hold of a request stands for all of its holds.
type (
	// Start begins a request. Keys has a new key for each of its scopes. A request with the command
	// id of an earlier one attaches to that one: Work.Answer names the hold.
	Start struct {
		Request Request
		Keys    []ownership.Key
	}
	// Claim says that the caller of a request with Claims is there to use its grant.
	Claim struct{ Hold ownership.Key }
	// Attach binds a hold to its caller again, or names the caller's work. That work may begin when
	// the Write of the step is done.
	Attach struct {
		Hold    ownership.Key
		UID     uint32
		Binding Binding
	}
	// KeepAlive says that a caller runs. It counts for all holds of the user with this Binding.Client.
	KeepAlive struct {
		UID    uint32
		Client string
	}
	// ReturnTicket says that a caller has given up the request with this Ticket. It fails with ErrNoHold if there is
	// nothing to store.
	ReturnTicket struct {
		UID    uint32
		Ticket string
	}
	// FetchPolicy asks for Held.FreshPolicy. Only the first one for a hold fetches the set.
	FetchPolicy struct{ Hold ownership.Key }
	// Settle lets no more effects start under a hold, and keeps its lease.
	Settle struct{ Hold ownership.Key }
	// Release ends a hold whose work has ended by itself.
	Release struct {
		Hold   ownership.Key
		Ending Ending
	}
	// Abandon ends a hold whose caller is gone.
	Abandon struct{ Hold ownership.Key }
	// Silent says that the caller's work (Binding.Work) has stopped completely.
	Silent struct{ Hold ownership.Key }
	// Paused says that all of the caller's work (Binding.Pausable) is paused, and stays so until the hold is
	// owned again. For is UncertainSince of the last term that the caller has read.
	Paused struct {
		Hold ownership.Key
		For  boottime.Instant
	}
)

// Events from the authority and from the connection.
type (
	// Registered is the response to a Registration. Work.Joined follows.
	Registered struct {
		Session     string
		Resumed     bool
		AuthorityID string
		LockDelay   time.Duration
		SentAt      boottime.Instant
	}
	// NotRegistered is any other response to a Registration.
	NotRegistered struct{ Answer lease.Answer }
	// ConnectFailed says why there is no connection.
	ConnectFailed struct{ Why string }
	// Disconnected says that a registered connection has ended.
	Disconnected struct{}
	// Nudged is a hint that the set of the session has reached a version.
	Nudged struct{ Version lease.SetVersion }
	// News is a push notification: such a hint, with the grants that have led to the version.
	News struct {
		Session string
		Version lease.SetVersion
		Grants  []lease.Answer

		// StoreFailure comes instead of the other fields, and is repeated while the store of the authority fails.
		StoreFailure string
	}
	// Denied says that the authority did not confirm an effect.
	Denied struct{}
	// Reply answers a Message. With Err nothing is known, except that a *MalformedError is final.
	Reply struct {
		To          Message
		Answer      lease.Answer     // to Beat and Command
		Set         Set              // to Fetch
		QueueStatus QueueStatus      // to Look
		Evidence    []lease.Evidence // to Learn
		Err         error
	}
)

// Results of Work, and events of the process.
type (
	// Written is the result of all writes up to Number that had none yet.
	Written struct {
		Number uint64
		Err    error
	}
	// Drained answers Work.Drain: no call is in flight under the hold.
	Drained struct{ Hold ownership.Key }
	// Counted answers a Count.
	Counted struct {
		Of      Count
		Unknown int             // effects without an outcome
		Left    []effect.Effect // those, and settled ones that the authority may believe open

		Unfenced   bool // the gate is known to have admitted no request under the lease
		SentWrites lease.WriteCount
	}
	// ResetEnded answers Work.Reset: nothing of the hook runs any more, or a Search finds what does.
	ResetEnded struct {
		Hold  ownership.Key
		Reset Reset
	}
	// Exited answers a Probe that found none of its processes.
	Exited struct{ Hold ownership.Key }
	// Tick says that time has passed.
	Tick struct{}
	// Close ends the session if nothing is held under it. Work.Closed follows.
	Close struct {
		JournalSettled bool // the journal is intact, and has no effect without an outcome
		IsRestart      bool // a next process may follow, so a queued request keeps the session too
	}
	// Stop is the last event of a process that shuts down cleanly. Only its Write has to be done.
	Stop struct{}
)

// Reset is the outcome of a reset hook.
type Reset struct {
	Result ResetResult
	Note   string // for users, unless it is ResetDone
}

// ResetResult is the kind of that outcome.
type ResetResult string

const (
	ResetDone        ResetResult = "done"
	ResetFailed      ResetResult = "failed"
	ResetTimedOut    ResetResult = "timed-out"
	ResetInterrupted ResetResult = "interrupted" // the lease ended first: it says nothing of the scope
)

func (e Start) apply(n *Node) { n.requests.handleStart(e) }
func (e Claim) apply(n *Node) { n.withHold(e.Hold, n.claims.acceptOffer) }
func (e Attach) apply(n *Node) {
	n.withHold(e.Hold, func(h *hold) { n.callers.attachCaller(h, e) })
}
func (e KeepAlive) apply(n *Node)    { n.clients.recordKeepAlive(clientID{e.UID, e.Client}) }
func (e ReturnTicket) apply(n *Node) { n.tickets.handleReturn(e) }
func (e FetchPolicy) apply(n *Node)  { n.withHold(e.Hold, n.sets.fetchPolicy) }
func (e Settle) apply(n *Node)       { n.withHold(e.Hold, n.callers.startSettling) }
func (e Release) apply(n *Node) {
	n.withHold(e.Hold, func(h *hold) { n.callers.handleRelease(h, e.Ending) })
}
func (e Abandon) apply(n *Node) { n.withHold(e.Hold, n.callers.handleAbandon) }
func (e Silent) apply(n *Node)  { n.withHold(e.Hold, n.quiescence.onCallerConfirmedStop) }
func (e Paused) apply(n *Node) {
	n.withHold(e.Hold, func(h *hold) { n.suspension.onWorkPaused(h, e.For) })
}

func (e Registered) apply(n *Node)    { n.session.handleRegistered(e) }
func (e NotRegistered) apply(n *Node) { n.session.handleNotRegistered(e.Answer) }
func (e ConnectFailed) apply(n *Node) { n.session.handleConnectFailed(e.Why) }
func (Disconnected) apply(n *Node)    { n.session.connected = false }
func (e Nudged) apply(n *Node)        { n.versions.noteVersionHint(e.Version) }
func (e News) apply(n *Node)          { n.session.handleNews(e) }
func (Denied) apply(n *Node)          { n.sets.requestFetch() }
func (e Reply) apply(n *Node)         { n.dispatchReply(&e) }

func (e Written) apply(n *Node) { n.records.handleWritten(e) }
func (e Drained) apply(n *Node) { n.withHold(e.Hold, n.releases.onDrained) }
func (e Counted) apply(n *Node) { n.dispatchEffectCount(e) }
func (e ResetEnded) apply(n *Node) {
	n.withHold(e.Hold, func(h *hold) { n.resetHooks.onHookEnded(h, e.Reset) })
}
func (e Exited) apply(n *Node) { n.callers.onWorkersExited(e.Hold) }
func (Tick) apply(*Node)       {}
func (e Close) apply(n *Node)  { n.session.closeIfIdle(e) }
func (Stop) apply(n *Node)     { n.session.storeLastConfirmation() }
