//go:build linux

package run

import (
	"context"
	"errors"
	"fmt"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// inheritedLeases returns the leases that the run has to share with `forgeyard acquire`, by scope. Under a new
// lease it would not notice that others have held the scope since the step before.
func (r *scopeRun) inheritedLeases() map[string]string {
	if !lease.PartOf(r.request.lineage, r.app.Env(wrap.LineageVariable, "")) {
		return nil
	}
	return wrap.AcquiredLeases(r.app.Process)
}

// listHoldsOfEarlierSteps returns the holds of this user if a step before has acquired anything, and finds
// the parent of the run.
func (r *scopeRun) listHoldsOfEarlierSteps(ctx context.Context, c *client.Client) (holds []*pb.HoldEvent, err error) {
	if len(r.inheritedLeases()) > 0 {
		holds, err = wrap.ListHolds(ctx, c)
	}
	r.parent = r.findParentKey(holds)
	return holds, err
}

// markEndedInheritedLeases returns inheritedLeases with wrap.EndedMark on those that have ended.
func (r *scopeRun) markEndedInheritedLeases(holds []*pb.HoldEvent) map[string]string {
	leases := r.inheritedLeases()
	for scope, id := range leases {
		if !wrap.StillAcquired(holds, id) {
			leases[scope] = id + wrap.EndedMark
		}
	}
	return leases
}

// checkInheritedLeasesHeld ends a run before it waits or replaces another one, if an inherited
// lease has ended, or if the run is to keep it.
func (r *scopeRun) checkInheritedLeasesHeld(ctx context.Context, c *client.Client) error {
	holds, unlisted := r.listHoldsOfEarlierSteps(ctx, c)
	leases := r.inheritedLeases()
	for _, s := range r.request.scopes {
		id := leases[s.String()]
		if id == "" {
			continue
		}
		_, err := wrap.FindAcquiredKey(holds, s.String(), id)
		switch {
		case unlisted != nil:
			return r.finishNotAcquired(wrap.HoldsNotListed(r.app, unlisted))
		case err != nil:
			return r.finishNotAcquired(err)
		case r.flags.keep.period.Given:
			return r.finishNotAcquired(fmt.Errorf("--keep-for: this step would share the lease on %s, which does not end with it; give the option to `forgeyard acquire` instead", s))
		}
	}
	return nil
}

// checkSharesInheritedLeases fails if an inherited lease has ended while the run requested its
// scope.
func (r *scopeRun) checkSharesInheritedLeases(parts []client.Part) error {
	leases := r.inheritedLeases()
	for _, p := range parts {
		if id := leases[p.Scope().String()]; id != "" && id != p.Lease() {
			return wrap.AcquiredEnded(p.Scope().String(), id)
		}
	}
	return nil
}

// finishNotAcquired ends a run that has not got the leases that it needs.
func (r *scopeRun) finishNotAcquired(err error) error {
	exit, ok := errors.AsType[*cli.ExitError](err)
	if !ok {
		return r.finishWithStatus(cli.ExitRefused, "refused", err.Error())
	}
	reasons := map[int]string{cli.ExitLost: "lost", cli.ExitSuperseded: string(ownership.Superseded), cli.ExitUnreachable: "unreachable"}
	return r.finishWithStatus(exit.Code, reasons[exit.Code], exit.Text)
}
