//go:build linux

package run

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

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
// the parent of the run. Errors: errInterrupted, client.ErrUnreachable.
func (r *scopeRun) listHoldsOfEarlierSteps(ctx context.Context, c *client.Client, signals <-chan os.Signal) (holds []*pb.HoldEvent, err error) {
	if len(r.inheritedLeases()) > 0 {
		holds, err = wrap.ListHolds(ctx, c)
	}
	if h := r.findUnconfirmedHold(holds); h != nil {
		holds, err = r.listHoldsAfterVerdict(ctx, c, h, signals)
	}
	r.parent = r.findParentKey(holds)
	return holds, err
}

// findUnconfirmedHold returns an inherited hold that the run would share, and that waits for the authority.
func (r *scopeRun) findUnconfirmedHold(holds []*pb.HoldEvent) *pb.HoldEvent {
	leases := r.inheritedLeases()
	for _, s := range r.request.scopes {
		acquired := wrap.AcquiredHolds(holds, leases[s.String()])
		if i := slices.IndexFunc(acquired, wrap.IsUnconfirmed); i >= 0 {
			return acquired[i]
		}
	}
	return nil
}

// listHoldsAfterVerdict waits until h is confirmed or lost. The sidecar would let the request wait too, but after
// a loss that would ask for a new lease, and could replace the next holder.
func (r *scopeRun) listHoldsAfterVerdict(ctx context.Context, c *client.Client, h *pb.HoldEvent, signals <-chan os.Signal) ([]*pb.HoldEvent, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	decided := make(chan error, 1)
	go func() {
		_, err := r.grace.AwaitConfirmation(ctx, c, h)
		decided <- err
	}()
	select {
	case <-signals:
		return nil, errInterrupted
	case err := <-decided:
		if err != nil {
			return nil, err
		}
		return wrap.ListHolds(ctx, c)
	}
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
func (r *scopeRun) checkInheritedLeasesHeld(ctx context.Context, c *client.Client, signals <-chan os.Signal) error {
	holds, unlisted := r.listHoldsOfEarlierSteps(ctx, c, signals)
	if errors.Is(unlisted, errInterrupted) {
		return r.finishRefused(unlisted)
	}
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
