package decide

import (
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
)

// ordinalNotRecorded is the reason of a response, and the action in the audit log, for a killed command that
// was resolved as succeeded without its ordinal.
const ordinalNotRecorded = "ordinal-not-recorded"

// reportUnrecordedOrdinals tells the caller and the audit log of each success in a resolution whose ordinal
// the scope may lack afterwards (FC-38). c is the case before ch.
func reportUnrecordedOrdinals(c lease.Case, ch lease.Change, a lease.Answer) (lease.Change, lease.Answer) {
	if a.Code != lease.Done {
		return ch, a
	}
	highest := c.Apply(ch).Scope.Ordinal
	for _, e := range ch.Evidence {
		hasSucceeded := e.Observation != nil && e.Observation.Outcome == effect.Succeeded
		if !hasSucceeded || !e.Effect.IsKilledCommand() {
			continue
		}
		why := describeUnrecordedOrdinal(c, e.Effect, highest)
		if why == "" {
			continue
		}
		ch.Audit = append(ch.Audit, lease.Audit{
			At: e.Observation.At, Actor: e.Observation.By, Action: ordinalNotRecorded, Scope: c.Scope.Scope.String(),
			Lease: e.Effect.Lease, Node: e.Node, Epoch: e.Effect.Epoch, Reason: why,
		})
		a.Reason = ordinalNotRecorded
		a.Detail += "; " + why + ". An older build can still run. To prevent that, run `true` on the scope with that --ordinal"
	}
	return ch, a
}

// describeUnrecordedOrdinal returns "" if the command had no ordinal above the highest one of its scope.
func describeUnrecordedOrdinal(c lease.Case, command effect.Effect, highest uint64) string {
	known := slices.Concat(c.Unsettled, c.Leases)
	at := slices.IndexFunc(known, func(l lease.Lease) bool { return l.ID == command.Lease })
	if at < 0 {
		return fmt.Sprintf("if command %s had an ordinal, it is not recorded, because the database no longer has its lease", command.ID)
	}
	l := known[at]
	if l.Ordinal <= highest {
		return ""
	}
	cause := "its lease has not ended"
	if c.Scope.Lowering.TakesBack(l.Epoch) {
		cause = "an operator has lowered the ordinal since"
	}
	return fmt.Sprintf("ordinal %d of command %s is not recorded, because %s", l.Ordinal, command.ID, cause)
}
