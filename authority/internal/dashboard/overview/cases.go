package overview

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
)

const (
	// maxEventGap is the longest gap between two scopes that one event has closed.
	maxEventGap = 2 * time.Minute
	// resetTimeout is how long a scope may await its reset before it is a case.
	resetTimeout = 5 * time.Minute
	// LongWait makes a queue a case, whatever its holder usually takes.
	LongWait = 15 * time.Minute
	// maxSingleCases of one kind get a line each. More are one case.
	maxSingleCases = 3
)

// Kind says what a Case is about.
type Kind string

// The kinds.
const (
	ClosedScopes   Kind = "closed"        // by one event
	SlowHolders    Kind = "holders"       // are overdue or have been waited for very long
	UnwellNodes    Kind = "nodes"         // fell silent with leases, uncertain or flapping
	FaultyNodes    Kind = "faults"        // renew, but fail their jobs
	DeadHosts      Kind = "hosts"         // of devices
	FailingResets  Kind = "resets"        // of devices that are still left to their hooks
	SecondOperator Kind = "second-person" // must confirm a force release
	UnknownKeys    Kind = "outcomes"      // of requests with an idempotency key
)

// Case is one problem that needs an operator. Problems with one cause are one case.
type Case struct {
	Kind    Kind
	State   State
	Cause   operator.Cause // of ClosedScopes: see refineCause
	Since   time.Time
	Scopes  []*Scope
	Nodes   []*Node            // of ClosedScopes: those that have not reported
	Hosts   []string           // of DeadHosts: names or patterns
	Asked   lease.PendingForce // of SecondOperator
	Waiting int                // requests that wait because of it
}

func (b *Board) buildCases(pending []lease.PendingForce) []Case {
	var out []Case
	for _, f := range pending {
		s := b.Scope(f.Scope)
		out = append(out, Case{Kind: SecondOperator, State: Asked, Since: f.At, Scopes: []*Scope{s}, Waiting: len(s.Queue), Asked: f})
	}
	for _, c := range b.Events() {
		if c.Cause != operator.CauseReset || b.Now.Sub(c.Since) > resetTimeout {
			out = append(out, c)
		}
	}
	out = slices.Concat(out, b.deviceCases(out), b.slowHolderCases(), b.unhealthyNodeCases(), b.faultyNodeCases(), b.unknownKeyCases())
	slices.SortStableFunc(out, func(x, y Case) int { return cmp.Or(x.State.Compare(y.State), cmp.Compare(y.Waiting, x.Waiting)) })
	return out
}

// The causes that the pages tell apart, beside those of package operator.
const (
	causeKilledCommand operator.Cause = "killed-command" // and no write has an unknown outcome
	causeUncleanEnd    operator.Cause = "unclean-end"    // and no listed effect has an unknown outcome
	causeUnreported    operator.Cause = "unreported"     // the report of a node is missing, but no lease has expired
	causeInterrupted   operator.Cause = "interrupted"
	causeFailedReset   operator.Cause = "failed-reset"
)

// refineCause returns the cause that a heading may name. Closure.Cause says which decision a scope needs, and
// each of its values covers several events.
func refineCause(c operator.Closure) operator.Cause {
	hasExpired := slices.ContainsFunc(c.Unsettled, func(l lease.Lease) bool { return l.EndReason == lease.Expired })
	switch {
	case c.IsQuarantinedByReset():
		return causeFailedReset
	case c.Cause == operator.CauseSilentNode && !hasExpired:
		return causeUnreported
	case c.Cause == operator.CauseUnknown && len(c.Calls) == 0 && c.HasInterruptedJob():
		return causeInterrupted
	case c.Cause == operator.CauseUnknown && len(c.Calls) == 0:
		return causeUncleanEnd
	case c.Cause == operator.CauseUnknown && len(c.ProviderCalls()) == 0:
		return causeKilledCommand
	}
	return c.Cause
}

// Events groups the closed scopes by what has closed them, the most urgent group first. Data losses
// and silent nodes are told apart by their time.
func (b *Board) Events() []Case {
	causes := make(map[*Scope]operator.Cause, len(b.Closed))
	for _, s := range b.Closed {
		causes[s] = refineCause(*s.Closure)
	}
	closed := slices.SortedStableFunc(slices.Values(b.Closed), func(x, y *Scope) int {
		return cmp.Or(cmp.Compare(causes[x], causes[y]), x.Closure.Since.Compare(y.Closure.Since))
	})
	var out []Case
	for i, s := range closed {
		cause, since := causes[s], s.Closure.Since
		isTimed := cause == operator.CauseDataLoss || cause == operator.CauseSilentNode
		isLater := i > 0 && isTimed && since.Sub(closed[i-1].Closure.Since) > maxEventGap
		if i == 0 || cause != causes[closed[i-1]] || isLater {
			out = append(out, Case{Kind: ClosedScopes, State: s.State, Cause: cause, Since: since})
		}
		out[len(out)-1].Scopes = append(out[len(out)-1].Scopes, s)
	}
	for i := range out {
		slices.SortFunc(out[i].Scopes, (*Scope).Compare)
		out[i].State = out[i].Scopes[0].State
		out[i].Waiting = WaitingFor(out[i].Scopes)
		out[i].Nodes = b.listUnreportedNodes(out[i].Scopes)
	}
	slices.SortStableFunc(out, func(x, y Case) int { return x.Scopes[0].Compare(y.Scopes[0]) })
	return out
}

func (b *Board) listUnreportedNodes(closed []*Scope) (out []*Node) {
	listed := map[*Node]bool{nil: true}
	for _, s := range closed {
		for _, name := range s.Closure.Unreported() {
			if n := b.findNodeInTenant(name, s.Scope.Tenant()); !listed[n] {
				out, listed[n] = append(out, n), true
			}
		}
	}
	slices.SortFunc(out, func(x, y *Node) int { return cmp.Compare(x.Name, y.Name) })
	return out
}

// deviceCases returns one case for all dead hosts, and one for the failing resets that no listed case has.
func (b *Board) deviceCases(listed []Case) []Case {
	isListed := map[*Scope]bool{}
	for _, c := range listed {
		for _, s := range c.Scopes {
			isListed[s] = true
		}
	}
	hosts := Case{Kind: DeadHosts, State: Silent}
	resets := Case{Kind: FailingResets, State: Resetting}
	for _, fault := range b.faults {
		s := b.Scope(fault.Scope)
		if fault.Cause == operator.FaultNoNode {
			hosts.Scopes = append(hosts.Scopes, s)
			hosts.Hosts = append(hosts.Hosts, fault.Nodes...)
		} else if !isListed[s] {
			resets.Scopes = append(resets.Scopes, s)
		}
	}
	slices.Sort(hosts.Hosts)
	hosts.Hosts = slices.Compact(hosts.Hosts)
	var out []Case
	for _, c := range []Case{hosts, resets} {
		if len(c.Scopes) == 0 {
			continue
		}
		slices.SortFunc(c.Scopes, func(x, y *Scope) int { return strings.Compare(x.Name, y.Name) })
		c.Waiting = WaitingFor(c.Scopes)
		out = append(out, c)
	}
	return out
}

func (b *Board) slowHolderCases() []Case {
	var slow []*Scope
	oldestWaits := map[*Scope]time.Time{}
	for _, s := range b.Queues {
		since := newBusyScope(s).oldestWait
		oldestWaits[s] = since
		isOpenAndHeld := len(s.Held) > 0 && s.Closure == nil && s.Shut == nil
		if !isOpenAndHeld || since.IsZero() {
			continue
		}
		isUnplanned := slices.ContainsFunc(s.Held, func(h *Held) bool { return !hasAgreedEnd(*h.Lease) })
		if s.State == Overdue || isUnplanned && b.Now.Sub(since) > LongWait {
			slow = append(slow, s)
		}
	}
	var out []Case
	for _, group := range splitUnlessMany(slow) {
		c := Case{Kind: SlowHolders, State: Overdue, Scopes: group, Since: b.Now, Waiting: WaitingFor(group)}
		for _, s := range group {
			c.Since = clock.PickEarlier(c.Since, oldestWaits[s])
		}
		out = append(out, c)
	}
	return out
}

func (b *Board) unhealthyNodeCases() []Case {
	var out []Case
	for _, state := range []State{Silent, Uncertain, Flapping} {
		unwell := slices.DeleteFunc(slices.Clone(b.Nodes), func(n *Node) bool {
			return n.State != state || state != Flapping && len(n.Held) == 0 && !n.hasUnlistedLoss()
		})
		for _, group := range splitUnlessMany(unwell) {
			c := Case{Kind: UnwellNodes, State: state, Nodes: group, Since: b.Now}
			for _, n := range group {
				c.Since = clock.PickEarlier(c.Since, n.unhealthySince(b.Now))
			}
			c.addStalledScopes()
			out = append(out, c)
		}
	}
	return out
}

// addStalledScopes adds the scopes that the nodes of c hold without renewing them, the longest wait first.
func (c *Case) addStalledScopes() {
	if c.State != Silent && c.State != Uncertain {
		return
	}
	for _, n := range c.Nodes {
		for _, h := range n.Held {
			c.Scopes = append(c.Scopes, h.Of)
		}
	}
	slices.SortFunc(c.Scopes, (*Scope).Compare)
	c.Scopes = slices.Compact(c.Scopes)
	c.Waiting = WaitingFor(c.Scopes)
}

func (n *Node) unhealthySince(now time.Time) time.Time {
	if n.State == Flapping {
		return n.OwnUncertain()[0].Start
	}
	return now.Add(-n.Health.RenewedAgo)
}

// faultyNodeCases also names nodes without a lease, because the next job can go to any of them.
func (b *Board) faultyNodeCases() []Case {
	byState := map[State][]*Node{}
	for _, n := range b.Nodes {
		if n.HasFault() {
			byState[n.State] = append(byState[n.State], n)
		}
	}
	var out []Case
	for _, state := range slices.Sorted(maps.Keys(byState)) {
		for _, group := range splitUnlessMany(byState[state]) {
			first := slices.MinFunc(group, func(x, y *Node) int { return x.Health.Fault.Since.Compare(y.Health.Fault.Since) })
			out = append(out, Case{Kind: FaultyNodes, State: state, Nodes: group, Since: first.Health.Fault.Since})
		}
	}
	return out
}

func (b *Board) unknownKeyCases() []Case {
	if len(b.Keys) == 0 {
		return nil
	}
	c := Case{Kind: UnknownKeys, State: Blocked, Since: b.Now}
	for _, k := range b.Keys {
		c.Since = clock.PickEarlier(c.Since, k.BegunAt)
	}
	return []Case{c}
}

func splitUnlessMany[T any](all []T) [][]T {
	if len(all) > maxSingleCases {
		return [][]T{all}
	}
	return slices.Collect(slices.Chunk(all, 1))
}

// WaitingFor counts the requests that wait for any of these scopes. For a closed device, those by label count too.
func WaitingFor(scopes []*Scope) int {
	requests := map[string]bool{}
	for _, s := range scopes {
		for _, w := range s.Queue {
			requests[w.ID] = true
		}
		if s.Closure == nil {
			continue
		}
		for _, id := range s.Closure.WaitersByLabel {
			requests[id] = true
		}
	}
	return len(requests)
}
