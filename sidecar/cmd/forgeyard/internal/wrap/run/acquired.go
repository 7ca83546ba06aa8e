//go:build linux

package run

import (
	"context"
	"errors"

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

// markEndedInheritedLeases returns inheritedLeases with wrap.EndedMark on those that have ended.
func (r *scopeRun) markEndedInheritedLeases(ctx context.Context, c *client.Client) (map[string]string, error) {
	leases := r.inheritedLeases()
	if len(leases) == 0 {
		return nil, nil
	}
	holds, err := wrap.ListHolds(ctx, c)
	for scope, id := range leases {
		if !wrap.StillAcquired(holds, id) {
			leases[scope] = id + wrap.EndedMark
		}
	}
	return leases, err
}

// checkInheritedLeasesHeld ends a run before it waits or replaces another one, if an inherited
// lease has ended.
func (r *scopeRun) checkInheritedLeasesHeld(ctx context.Context, c *client.Client) error {
	leases := r.inheritedLeases()
	for _, s := range r.request.scopes {
		if id := leases[s.String()]; id != "" {
			if _, err := wrap.AcquiredKey(ctx, r.app, c, s.String(), id); err != nil {
				return r.finishNotAcquired(err)
			}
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
