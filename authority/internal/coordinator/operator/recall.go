package operator

import (
	"context"
	"fmt"
	"strings"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/textlist"
	"github.com/forgeyard/concurrency/shared/lease"
)

// maxNamedDelegations is how many delegations a warning names.
const maxNamedDelegations = 10

// recallForReservation recalls the delegations under the reservation, freeze or drain that a has made. It
// adds a warning to a if nodes may still grant some of these scopes.
func (c *Coordinator) recallForReservation(ctx context.Context, a lease.Answer) lease.Answer {
	before := c.cfg.Engine.History()
	left, err := c.core.RecallAndWait(ctx, a.Reservation.On, "the scope is "+a.Reservation.String())
	if err == nil && c.cfg.Policies.HasDelegated() {
		err = c.cfg.Engine.CheckReadsComplete(ctx, before)
	}
	var warning string
	switch {
	case err != nil:
		c.cfg.Log.Warn("delegations were not recalled", zap.Error(err))
		warning = "delegations were not recalled, so jobs can start on delegated scopes for another minute"
	case len(left) > 0:
		warning = "jobs can start until these nodes hear of it or become uncertain: " + formatDelegations(left)
	default:
		return a
	}
	a.Detail = strings.TrimPrefix(a.Detail+"; "+warning, "; ")
	return a
}

func formatDelegations(all []lease.Lease) string {
	var names []string
	for _, d := range all {
		names = append(names, fmt.Sprintf("%s is delegated to %s", d.Scope, d.Node))
	}
	text := textlist.JoinFirst(names, maxNamedDelegations, ", ")
	if len(all) > maxNamedDelegations {
		text += ": forgeyard leases --holder delegation"
	}
	return text
}

func adviseDelegated(x Explanation) []string {
	h := x.Holder
	return []string{
		fmt.Sprintf("The scope is delegated to node %s since %s. That node grants it to its own jobs, so one of them may be running.", h.Node, formatTime(h.Since)),
		fmt.Sprintf("Any other request recalls the delegation. If the node stays silent, its session expires in %s.", coordinator.RoundForDisplay(h.ExpiresIn)),
		"List its uses: forgeyard audit " + x.Scope.String(),
	}
}
