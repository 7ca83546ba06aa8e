package operator

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
)

// Cause says why a scope is closed. Scopes with one cause usually need one decision.
type Cause string

// The causes. They travel as their text.
const (
	CauseHistoryCut Cause = "history-cut"     // the database was restored, or failed over
	CauseSilentNode Cause = "silent-node"     // the node of the last holder has not reported what it left
	CauseUnknown    Cause = "unknown-outcome" // it has, and a write has an unknown outcome
	CauseReset      Cause = "awaits-reset"    // a reset must run, and no hook is expected to do it
	CauseResetting  Cause = "resetting"       // a reset hook takes it, so it needs no operator
	CauseQuarantine Cause = "quarantined"     // a reset failed, or the records contradict each other
	CauseOther      Cause = "other"           // the record has the reason
)

// Closure is a scope that is not open, with what an operator needs to decide about it.
type Closure struct {
	Record     lease.Record
	Cause      Cause
	Since      time.Time
	Last       lease.Lease      // of the holder that left it closed; zero: none is stored
	Present    lease.Lease      // of a reconciler, of a reset, or of a holder that is still there; zero: none
	Unsettled  []lease.Lease    // that ended uncleanly
	Calls      []lease.Evidence // of those, without an outcome
	Silent     []string         // nodes that have not reported since a data loss
	Reset      *Reset           // with CauseReset and CauseResetting
	TurnedAway int              // requests that were refused since it closed
}

// Clean reports whether no call without an outcome is known, so that an operator may reopen the scope
// together with others. It is no proof that nothing ran: see IsHolderUnreported.
func (c Closure) Clean() bool {
	unknown := slices.ContainsFunc(c.Unsettled, func(l lease.Lease) bool { return l.Unknown > 0 })
	needsReset := c.Cause == CauseQuarantine || c.Cause == CauseReset || c.Cause == CauseResetting
	hasOpenCalls := len(c.Calls) > 0 || unknown
	isHeld := c.Present.ID != ""
	return !hasOpenCalls && !isHeld && !needsReset
}

// Unreported names the nodes that may know of calls which Calls lacks.
func (c Closure) Unreported() []string {
	out := slices.Clone(c.Silent)
	for _, l := range c.Unsettled {
		if !l.Accounted && !l.Confirm && l.Node != "" {
			out = append(out, l.Node)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// IsHolderUnreported reports whether the node of the last holder may have sent calls that Calls lacks.
func (c Closure) IsHolderUnreported() bool { return slices.Contains(c.Unreported(), c.Last.Node) }

// KilledCommands returns those of Calls that stand for a killed command.
func (c Closure) KilledCommands() []lease.Evidence {
	return slices.DeleteFunc(slices.Clone(c.Calls), func(e lease.Evidence) bool { return !e.Effect.IsKilledCommand() })
}

// ProviderCalls returns the others.
func (c Closure) ProviderCalls() []lease.Evidence {
	return slices.DeleteFunc(slices.Clone(c.Calls), func(e lease.Evidence) bool { return e.Effect.IsKilledCommand() })
}

// ReopenCommand returns the command with which an operator reopens the scope.
func (c Closure) ReopenCommand() string {
	return lease.ReopenCommand(c.Record, lease.UnresolvedEffects(c.Calls), c.Silent)
}

// Prevention names the setting that prevents such a block. It is empty if there is none.
func (c Closure) Prevention() string { return lease.BlockPrevention(lease.UnresolvedEffects(c.Calls)) }

// LeaseOf returns the lease under which one of Calls ran.
func (c Closure) LeaseOf(e lease.Evidence) lease.Lease {
	if at := slices.IndexFunc(c.Unsettled, func(l lease.Lease) bool { return l.ID == e.Effect.Lease }); at >= 0 {
		return c.Unsettled[at]
	}
	return c.Last
}

// deriveFields fills in what follows from the other fields, the policy and the latest leases.
func (c *Closure) deriveFields(p lease.Policy, latest []lease.Lease) {
	for _, l := range slices.Backward(latest) {
		if l.State != lease.Ended {
			c.Present = l
		}
		if l.Purpose == lease.Work && l.Holder.ID != "" {
			c.Last = l
		}
	}
	for _, l := range c.Unsettled { // on a scope with a capacity, later holders may have done no harm
		if l.Purpose == lease.Work && (!c.Last.Unsettled || l.Epoch > c.Last.Epoch) {
			c.Last = l
		}
	}
	c.Since = c.Record.ForgottenAt
	for _, l := range c.Unsettled {
		if c.Since.IsZero() || l.EndedAt.Before(c.Since) {
			c.Since = l.EndedAt
		}
	}
	if c.Since.IsZero() && len(latest) > 0 {
		c.Since = latest[0].EndedAt
	}
	c.Cause = c.deriveCause(p)
}

func (c Closure) deriveCause(p lease.Policy) Cause {
	switch {
	case c.Record.State == lease.Quarantined:
		return CauseQuarantine
	case p.OnUncleanEnd == lease.CleanAfter:
		return CauseReset
	case c.Record.Forgotten:
		return CauseHistoryCut
	case c.Last.Unsettled && c.Last.Node == "": // it was blocked at another site, so no node can report
		return CauseOther
	case slices.ContainsFunc(c.Unsettled, func(l lease.Lease) bool { return !l.Accounted }):
		return CauseSilentNode
	case len(c.Unsettled) > 0:
		return CauseUnknown
	}
	return CauseOther
}
