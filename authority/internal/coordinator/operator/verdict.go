package operator

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

// Step is what has to happen next at a closed scope.
type Step string

// The steps. They travel as their text.
const (
	StepAwaitTime     Step = "await-time"     // the time of reopen_after runs
	StepAwaitReset    Step = "await-reset"    // a reset hook takes the scope
	StepAwaitReports  Step = "await-reports"  // the report of a node is due, or the pause after a data loss is not over
	StepUndrain       Step = "undrain"        // a drain stops the retries of a reset
	StepRepairDevice  Step = "repair-device"  // the reset keeps failing or its host is down, and it is still retried
	StepResetByHand   Step = "reset-by-hand"  // no hook is expected to reset the scope
	StepEndQuarantine Step = "end-quarantine" // the scope needs a repair, and then a reopening
	StepCheckProvider Step = "check-provider" // work of a former holder may still run
)

// Actor says who has to take a Step.
type Actor string

// The actors. They travel as their text.
const (
	ActorNobody   Actor = "nobody"
	ActorUser     Actor = "user" // the user of a job, or an operator
	ActorOperator Actor = "operator"
	ActorAdmin    Actor = "admin"
)

// Verdict says how a closed scope gets open again. It is the same for every reader.
type Verdict struct {
	Step  Step
	Actor Actor

	// OverdueAt is the time at which StepAwaitTime has lasted twice as long as it should.
	OverdueAt time.Time

	// These fields only choose the sentences of the Advice.
	obstacle       *lease.Lease
	isAfterRestore bool
	mayGetTime     bool
	lacksTime      bool // reopen_after is not set, and would let a block end by itself
	dueNode        string
	pause          time.Duration
	site           SiteState
}

// ClosureFacts are the records of one closed scope from which its Closure follows.
type ClosureFacts struct {
	Now          time.Time
	Rules        lease.Facts
	Record       lease.Record
	Policy       lease.Policy  // the policy in force
	Latest       []lease.Lease // the latest leases, with a present holder, the newest first
	Unsettled    []lease.Lease
	Calls        []lease.Evidence // the effects of Unsettled without an outcome
	Silent       []string         // the nodes that have not reported since a data loss
	Pause        time.Duration    // what is left of an expiry pause
	HasHook      bool
	Reservations []reservation.Reservation // only the drains of this scope count
	Site         SiteState
}

// Judge decides why a scope is closed, what has to happen next, and who has to act. All views print its
// result, and decide none of that themselves.
func (f ClosureFacts) Judge() Closure {
	c := Closure{
		Record:               f.Record,
		Unsettled:            f.Unsettled,
		Calls:                f.Calls,
		Silent:               f.Silent,
		AllowsTimedBlocks:    f.Policy.AllowsTimedBlocks(),
		isQuarantinedByReset: f.isQuarantinedByReset(),
	}
	c.setHoldersAndSince(f.Latest)
	if f.Site.Unseen {
		c.Since = f.Site.MovedAt
	}
	c.Cause = f.findCause(c.Last)
	if c.Cause == CauseReset {
		c.Reset = f.deriveReset()
		if c.Reset.IsAutomatic {
			c.Cause = CauseResetting
		}
	}
	c.Verdict = Verdict{
		obstacle:       f.findObstacle(),
		isAfterRestore: f.Rules.AwaitsOperator(f.Record),
		mayGetTime:     f.Policy.MayHaveTimedBlock(f.Record),
		lacksTime:      f.Policy.LacksOnlyReopenAfter(),
		pause:          f.Pause,
		site:           f.Site,
	}
	block, isTimed := f.Rules.FindTimedBlock(f.Policy, f.Record, f.Unsettled)
	if isTimed {
		c.ReopensIn = block.ReopensIn(f.Now).Round(time.Second)
		c.ReopensAt = f.Now.Add(block.ReopensIn(f.Now))
		c.Verdict.OverdueAt = block.LateAt().Add(block.After)
	}
	c.Verdict.dueNode, _ = f.Rules.FindDueReport(f.Record, f.Unsettled)
	c.Verdict.Step = f.findStep(c)
	c.Verdict.Actor = f.findActor(c.Verdict.Step)
	return c
}

func (f ClosureFacts) findCause(last lease.Lease) Cause {
	switch {
	case f.Site.Unseen: // no hook is woken for it
		return CauseOther
	case f.Record.State == lease.Quarantined:
		return CauseQuarantine
	case f.Policy.ResetsBlockedScope():
		return CauseReset
	case f.Record.Forgotten:
		return CauseDataLoss
	case last.Unsettled && last.Node == "": // it was blocked at another site, so no node can report
		return CauseOther
	case slices.ContainsFunc(f.Unsettled, func(l lease.Lease) bool { return !l.Accounted }):
		return CauseSilentNode
	case len(f.Unsettled) > 0:
		return CauseUnknown
	}
	return CauseOther
}

func (f ClosureFacts) findStep(c Closure) Step {
	// Every node counts as silent during the pause. After a restore, no report reopens the scope.
	mayReportsReopen := len(f.Silent) > 0 && f.Pause > 0 && !c.Verdict.isAfterRestore
	switch {
	case c.Cause == CauseQuarantine:
		return StepEndQuarantine
	case c.ReopensIn > 0:
		return StepAwaitTime
	case mayReportsReopen, c.Verdict.dueNode != "":
		return StepAwaitReports
	case c.Reset == nil:
		return StepCheckProvider
	case c.Reset.IsFailing, c.Reset.IsOverdue && c.Reset.hasLostHost:
		return StepRepairDevice
	case !c.Reset.IsAutomatic:
		return StepResetByHand
	case c.Reset.IsStopped:
		return StepUndrain
	}
	return StepAwaitReset
}

func (f ClosureFacts) findActor(step Step) Actor {
	switch step {
	case StepAwaitTime, StepAwaitReset, StepAwaitReports:
		return ActorNobody
	case StepUndrain, StepRepairDevice:
		return ActorOperator
	case StepEndQuarantine:
		return ActorAdmin
	case StepResetByHand, StepCheckProvider:
	}
	if coordinator.NeedsOperatorToReopen(f.Rules, f.Policy, f.Record, f.Silent) {
		return ActorOperator
	}
	return ActorUser
}

// findObstacle returns a lease that has to end before anybody else can reopen the scope, or nil.
func (f ClosureFacts) findObstacle() *lease.Lease {
	for i, l := range f.Latest {
		isExpiredClaim := l.Holder.Kind == lease.HolderPerson && !f.Rules.Summarize(l, lease.Session{}).Alive
		if l.State != lease.Ended && l.Units() > 0 && !isExpiredClaim {
			return &f.Latest[i]
		}
	}
	return nil
}

func (f ClosureFacts) deriveReset() *Reset {
	return ResetFacts{
		Now:          f.Now,
		Record:       f.Record,
		Policy:       f.Policy,
		HasHook:      f.HasHook,
		Held:         slices.DeleteFunc(slices.Clone(f.Latest), func(l lease.Lease) bool { return l.State == lease.Ended }),
		Unsettled:    f.Unsettled,
		Reservations: f.Reservations,
	}.DeriveReset()
}

// isQuarantinedByReset reports whether a failed reset has caused the quarantine. One that has come from another
// site has lost its cause, so it counts only if this site has granted its epoch.
func (f ClosureFacts) isQuarantinedByReset() bool {
	isGrantedHere := len(f.Latest) > 0 && f.Latest[0].Epoch == f.Record.Epoch
	return f.Policy.IsQuarantinedByReset(f.Record) && (isGrantedHere || f.Rules.Domains == nil)
}
