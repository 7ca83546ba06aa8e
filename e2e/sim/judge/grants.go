package judge

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// checkSlotsFree judges I1: the slots of a grant exist, and nobody holds them.
func (j *Judge) checkSlotsFree(g *Grant) {
	j.checkModesApart(g)
	if g.isShared {
		return
	}
	for _, slot := range g.lease.Slots {
		if slot >= g.ledger.policy.Slots() {
			j.Break("I1", "%s exceeds the capacity", g)
		}
		for _, other := range g.ledger.held {
			if slices.Contains(other.lease.Slots, slot) {
				j.Break("I1", "%s is granted while %s has not ended", g, other)
			}
		}
	}
}

// checkEpoch judges I2: no epoch is issued twice, and those of a slot rise.
func (j *Judge) checkEpoch(g *Grant) {
	for _, earlier := range slices.Concat(g.ledger.all, g.ledger.undone) {
		was, is := earlier.lease.Epoch, g.lease.FirstEpoch()
		fallsInSlot := was > is && earlier.overlaps(g)
		if !earlier.unrecorded && (was == is || fallsInSlot) {
			j.Break("I2", "%s has epoch %d, and %s had %d", g, is, earlier, was)
		}
	}
}

func (g *Grant) overlaps(other *Grant) bool {
	if g.isShared || other.isShared {
		return g.isOfOtherMode(other)
	}
	return slices.ContainsFunc(g.lease.Slots, func(slot int) bool { return slices.Contains(other.lease.Slots, slot) })
}

func containsLease(leases []lease.Lease, id string) bool {
	return slices.ContainsFunc(leases, func(l lease.Lease) bool { return l.ID == id })
}

// request is what a node has asked for.
type request struct {
	leases                  []string
	heir, ifKept, overrides bool
	needsNoReport           bool
	isShared                bool
	claimsPosition          bool
	checksFor               []scope.Scope // of the job whose check it is
}

// Asked notes the leases that one request asks for.
func (j *Judge) Asked(leases []string, heir bool) {
	for _, id := range leases {
		j.requests[id] = request{leases: leases, heir: heir}
	}
}

// DemandsKeep notes that these leases are for a job that must find nobody in between.
func (j *Judge) DemandsKeep(leases []string) {
	j.changeRequests(leases, func(r *request) { r.ifKept = true })
}

// OverridesFreezes notes that freezes do not apply to these leases.
func (j *Judge) OverridesFreezes(leases []string) {
	j.changeRequests(leases, func(r *request) { r.overrides = true })
}

func (j *Judge) changeRequests(leases []string, change func(*request)) {
	for _, id := range leases {
		r := j.requests[id]
		change(&r)
		j.requests[id] = r
	}
}

// checkAllScopesGranted judges I8: the transaction of a grant grants the rest of its request too.
func (j *Judge) checkAllScopesGranted(g *Grant, with []lease.Lease) {
	for _, id := range j.requests[g.lease.ID].leases {
		if !containsLease(with, id) {
			j.Break("I8", "%s is granted without the other scopes of its request", g)
		}
	}
}

// AllowsCleanup reports whether the policy of a scope lets a superseded holder call until it releases.
func (j *Judge) AllowsCleanup(s scope.Scope) bool { return j.policy(s).SupersedeCleanup }

// Reconciles reports whether an unclean end of an ordinary lease blocks s until somebody has checked it.
func (j *Judge) Reconciles(s scope.Scope) bool {
	return j.policy(s).OnUncleanEnd == lease.ReconcileAfter
}

// Frees reports whether s is granted again at once after an unclean end.
func (j *Judge) Frees(s scope.Scope) bool { return j.policy(s).OnUncleanEnd == lease.FreeAfter }

// setLastGrant makes g the last grant of its slots.
func (of *ledger) setLastGrant(g *Grant) {
	of.succeedOtherMode(g)
	if g.isShared {
		return
	}
	for _, slot := range g.lease.Slots {
		if former := of.last[slot]; former != nil && former.successor == nil {
			former.successor = g
		}
		of.last[slot] = g
	}
}

// Replaced reports whether a slot of the lease was granted again.
func (g *Grant) Replaced() bool { return g.findSuccessor() != nil }

// IsInvalid reports whether the lease was replaced, or a recovery has left it out.
func (g *Grant) IsInvalid() bool { return g.Replaced() || g.isUndone() }

func (g *Grant) isUndone() bool { return g.undone || g.delegation != nil && g.delegation.undone }

// MayLeaveConnection reports whether a silent connection of g may stay open beside its successors. Under reconcile
// somebody has checked the provider. Under clean no reset may have begun, and I6 judges a job that follows without one.
func (g *Grant) MayLeaveConnection() bool {
	if g.ledger.policy.OnUncleanEnd != lease.CleanAfter {
		return g.IsReconciled()
	}
	return g.isExcused() || !g.isFollowedByReset()
}

func (g *Grant) isFollowedByReset() bool {
	isLaterReset := func(other *Grant) bool {
		isReset := other.lease.Purpose == lease.Clean && other.lease.Session != ""
		return isReset && other.lease.Epoch > g.lease.Epoch
	}
	hasLaterReset := func(of *ledger) bool { return slices.ContainsFunc(of.all, isLaterReset) }
	return slices.ContainsFunc(g.judge.listLedgers(g.lease.Scope), hasLaterReset)
}

// Acts judges I5 and I11: nothing acts under a lease that is invalid.
func (j *Judge) Acts(g *Grant, who, how string) {
	g.acted = true
	if g.isUndone() {
		j.Break("I11", "%s %s under %s, which a recovery has lost", who, how, g)
	}
	if g.Replaced() {
		j.Break("I5", "%s %s under %s, after the grant of %s", who, how, g, g.findSuccessor())
	}
}

// NoteUse judges a lease that a node has granted by itself, when it first shows it: its epoch is one that
// was delegated to that node and is above those of earlier uses (I2), and no freeze was acknowledged. It
// succeeds the use before it.
func (j *Judge) NoteUse(node string, t *ownership.Term) {
	of := j.ledgerOf(t.Scope)
	all := slices.Concat(of.all, of.undone)
	at := slices.IndexFunc(all, func(d *Grant) bool { return d.lease.Node == node && d.lease.Delegates(t.Epoch) })
	l := lease.Lease{
		ID:         t.Lease,
		Scope:      t.Scope,
		Epoch:      t.Epoch,
		Holder:     t.Holder,
		Node:       node,
		Slots:      []int{0},
		Purpose:    lease.Work,
		AcquiredAt: j.Clock(),
	}
	g := &Grant{lease: l, ledger: of, judge: j, grantedAt: j.now()}
	j.uses[grantKey{l.ID, l.Epoch}] = g
	if at < 0 {
		j.Break("I2", "%s grants epoch %d of %s, which was not delegated to it", node, l.Epoch, l.Scope.Name())
		return
	}
	d := all[at]
	g.delegation, d.acted = d, true
	j.notes.Count(story.DelegationUsed)
	j.notes.Say("%s is granted to %s", g, l.Holder.ID)
	if last := d.lastUse; last != nil {
		last.successor = g
		if last.lease.Epoch >= l.Epoch {
			j.Break("I2", "%s follows %s", g, last)
		}
	}
	d.lastUse = g
	if !d.announced {
		j.checkNotFrozen(g, j.now())
	}
}

// AnnounceDelegations notes that an operator was told that these delegations may still be used.
func (j *Judge) AnnounceDelegations(isNamed func(lease.Lease) bool) {
	for _, g := range j.grants {
		g.announced = g.announced || g.lease.IsDelegation() && isNamed(g.lease)
	}
}

// noteConversion judges the lease that the authority has stored for a use. That was judged when it began.
func (j *Judge) noteConversion(g, use *Grant) {
	j.notes.Count(story.UseConverted)
	if use.successor != nil {
		j.Break("I2", "%s is converted after %s", use, use.successor)
	}
	j.grants[grantKey{g.lease.ID, g.lease.Epoch}], g.ledger.all = g, append(g.ledger.all, g)
	g.ledger.setLastGrant(g)
	if !g.ended {
		j.checkSlotsFree(g)
		g.ledger.held = append(g.ledger.held, g)
	}
}

// findSuccessor returns the next grant of a slot of g, or nil. A use goes on in its own conversion.
func (g *Grant) findSuccessor() *Grant {
	if g.successor != nil || g.delegation == nil {
		return g.successor
	}
	next := g.delegation.successor
	for next != nil && next.lease.ID == g.lease.ID {
		next = next.successor
	}
	return next
}

func (j *Judge) countDelegations(lines []lease.Audit) {
	for _, line := range lines {
		switch line.Action {
		case "scope-delegated":
			j.notes.Count(story.Delegated)
		case "delegation-recalled":
			j.notes.Count(story.DelegationRecalled)
		case "delegation-used":
			j.notes.Count(story.UseReported)
		}
	}
}

// allKeys stands for the idempotency keys where losses names a scope.
const allKeys = "keys"

// execution says that a job was told to execute the request of an idempotency key.
type execution struct {
	key, job  string
	at        time.Duration
	keptUntil time.Time
	holds     durability
}

// CheckExecution judges a job that was told to execute a request: it is the first one. No simulated
// operator allows a second execution.
func (j *Judge) CheckExecution(job string, r idempotency.Record, sentAt time.Duration) {
	j.notes.Count(story.KeyExecuted)
	j.DropExpired()
	next := execution{r.Name.Key, job, j.now(), r.BegunAt.Add(idempotency.DefaultRetention), j.durabilityOf(allKeys, sentAt)}
	for _, origin := range j.listJudges() {
		for _, e := range origin.executions {
			if e.key == next.key && j.isBoundBy(origin, e.holds) && origin.isBoundBy(j, next.holds) {
				j.Break(Acknowledged, "%s executes the key %s%s, which %s has executed%s",
					job, e.key, j.siteSuffix(), e.job, origin.siteSuffix())
			}
		}
	}
	j.executions = append(j.executions, next)
}

func (j *Judge) weakenExecutions(since time.Duration, to durability) {
	for i := range j.executions {
		if e := &j.executions[i]; e.at >= since {
			e.holds = max(e.holds, to)
		}
	}
}
