package node

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const (
	// keepAlivesPerDeadline is how many keep-alives a client sends within one hard deadline.
	keepAlivesPerDeadline = 10
	// maxSilentChecks is the check at which a client loses its holds. The first one can follow its last
	// keep-alive at once, and the client can have run for one more interval. So by this check, each hard
	// deadline that it has read has passed.
	maxSilentChecks = keepAlivesPerDeadline + 2
	// policyFetchCheck is the check at which the node fetches the policies that decide about a silent client. Not
	// every grant names its policy, and an operator can have changed it since.
	policyFetchCheck = maxSilentChecks / 2
)

const clientSilent = "its process has sent no keep-alive until its hard deadline; it was stopped, as in a debugger, or overloaded"

// clients ends the holds of a caller that has promised keep-alives (Binding.Client), and is frozen.
//
// It counts checks instead of measuring time. A sidecar that has stalled makes one check for the whole
// stall, so it does not blame a client for messages that it has not read.
type clients struct {
	*Node
	byID map[clientID]*client // those that have a request
}

// clientID includes the user, so that nobody keeps the holds of another user alive.
type clientID struct {
	uid  uint32
	name string
}

type client struct {
	id           clientID
	requests     holdSet // their first holds
	silentChecks int     // since its last message, or since it last held nothing
}

func (c *client) holdsAny() bool {
	isHeld := func(h *hold) bool { return h.stage.isHeld() }
	for first := range c.requests {
		if slices.ContainsFunc(first.request.holds, isHeld) {
			return true
		}
	}
	return false
}

func (c *client) dependsOnPolicy() bool {
	for first := range c.requests {
		if first.request.Binding.SilenceNeedsFree {
			return true
		}
	}
	return false
}

func (n *clients) keepAliveInterval() time.Duration {
	return n.cfg.Budget.HardDeadline() / keepAlivesPerDeadline
}

// trackRequest lists r under the client of its present binding. That counts as a message of the client.
func (n *clients) trackRequest(r *request) {
	n.untrackRequest(r)
	if r.Binding.Client == "" {
		return
	}
	id := clientID{r.UID, r.Binding.Client}
	if n.byID[id] == nil {
		n.byID[id] = &client{id: id, requests: holdSet{}}
	}
	r.client = n.byID[id]
	r.client.requests[r.holds[0]] = true
	n.recordKeepAlive(id)
	if n.timers.dueAt(nil, checkClients) == 0 {
		n.timers.set(nil, checkClients, n.fromNow(n.keepAliveInterval()))
	}
}

func (n *clients) untrackRequest(r *request) {
	if r.client == nil {
		return
	}
	delete(r.client.requests, r.holds[0])
	if len(r.client.requests) == 0 {
		delete(n.byID, r.client.id)
	}
	r.client = nil
}

func (n *clients) recordKeepAlive(id clientID) {
	if c := n.byID[id]; c != nil {
		c.silentChecks = 0
	}
}

// checkSilence runs once in each interval. Silence counts only while a client holds something.
func (n *clients) checkSilence() {
	if len(n.byID) == 0 {
		return
	}
	n.timers.set(nil, checkClients, n.fromNow(n.keepAliveInterval()))
	if !n.trust.isCertain() || n.alarms.mayBePaused() { // a run pauses its command meanwhile, and the client may be a part of that
		return
	}
	silent := holdSet{}
	for _, c := range n.byID {
		if !c.holdsAny() { // a caller that waits in one call learns of the interval only with its grant
			n.recordKeepAlive(c.id)
			continue
		}
		c.silentChecks++
		if c.silentChecks == policyFetchCheck && c.dependsOnPolicy() {
			n.sets.fetchAfterHeartbeat()
		}
		if c.silentChecks < maxSilentChecks {
			continue
		}
		for first := range c.requests {
			silent[first] = true
		}
	}
	for _, first := range silent.oldestFirst() {
		n.loseHolds(first.request)
	}
}

// loseHolds ends the holds of r, unless they outlast silence. A request that waits keeps its turn.
func (n *clients) loseHolds(r *request) {
	if n.outlastsSilence(r) {
		return
	}
	for _, h := range r.holds {
		if h.stage.isHeld() {
			n.losses.markLost(h, lapsed, ownership.CallerGone, clientSilent)
		}
	}
}

// outlastsSilence reports whether the holds of r are kept while their caller is frozen. Callers read the result
// in their notices, and do not work it out themselves.
func (n *clients) outlastsSilence(r *request) bool {
	if r.Binding.Client == "" {
		return true
	}
	// A policy that the node does not know counts as not free.
	isNotFree := func(h *hold) bool { return h.term.OnUncleanEnd != lease.FreeAfter }
	if r.Binding.SilenceNeedsFree && slices.ContainsFunc(r.holds, isNotFree) {
		return true
	}
	return slices.ContainsFunc(r.holds, n.coversUngatedWork)
}

// coversUngatedWork also looks at the requests inside h, because the loss of h would cut their calls.
func (n *clients) coversUngatedWork(h *hold) bool {
	for first := range h.request.members {
		inner := first.request
		if inner.isInside(h) && slices.ContainsFunc(inner.holds, n.mayActOutsideGate) {
			return true
		}
	}
	return n.mayActOutsideGate(h)
}

// mayActOutsideGate reports whether a silent process, or one that it has started, may still act under h.
func (n *clients) mayActOutsideGate(h *hold) bool {
	if !h.stage.isHeld() {
		return false
	}
	if h.term.Scope.Kind() == scope.Device {
		return true
	}
	if n.cfg.HasDeclaredEffect != nil && n.cfg.HasDeclaredEffect(h.lease) {
		return true
	}
	return slices.ContainsFunc(n.holds.byLease[h.lease], n.hasWork)
}

func (n *clients) hasWork(h *hold) bool {
	return h.request.Binding.Work != "" || len(n.survivors.listTrees(h)) > 0
}
