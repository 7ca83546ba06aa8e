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

// acquired returns the leases that the run has to share with `forgeyard acquire`, by scope. Under a new
// lease it would not notice that others have held the scope since the step before.
func (r *scopeRun) acquired() map[string]string {
	if !lease.PartOf(r.ask.lineage, r.app.Env(wrap.LineageVariable, "")) {
		return nil
	}
	return wrap.Acquired(r.app.Process)
}

// acquiredBefore returns the leases of acquired as `forgeyard acquire` hands them on, with a mark on
// those that have ended.
func (r *scopeRun) acquiredBefore(ctx context.Context, c *client.Client) (map[string]string, error) {
	leases := r.acquired()
	if len(leases) == 0 {
		return nil, nil
	}
	holds, err := wrap.Holds(ctx, c)
	for scope, id := range leases {
		if !wrap.StillAcquired(holds, id) {
			leases[scope] = id + wrap.EndedMark
		}
	}
	return leases, err
}

// stillAcquired ends a run before it waits or replaces another one, if such a lease has ended.
func (r *scopeRun) stillAcquired(ctx context.Context, c *client.Client) error {
	leases := r.acquired()
	for _, s := range r.ask.scopes {
		if id := leases[s.String()]; id != "" {
			if _, err := wrap.AcquiredKey(ctx, r.app, c, s.String(), id); err != nil {
				return r.notAcquired(err)
			}
		}
	}
	return nil
}

// sharesAcquired returns an error if such a lease has ended while the run asked for its scope.
func (r *scopeRun) sharesAcquired(parts []client.Part) error {
	leases := r.acquired()
	for _, p := range parts {
		if id := leases[p.Scope().String()]; id != "" && id != p.Lease() {
			return wrap.AcquiredEnded(p.Scope().String(), id)
		}
	}
	return nil
}

// notAcquired ends a run that has not got the leases that it needs.
func (r *scopeRun) notAcquired(err error) error {
	exit, ok := errors.AsType[*cli.ExitError](err)
	if !ok {
		return r.finish(cli.ExitRefused, "refused", err.Error())
	}
	reasons := map[int]string{cli.ExitLost: "lost", cli.ExitSuperseded: string(ownership.Superseded), cli.ExitUnreachable: "unreachable"}
	return r.finish(exit.Code, reasons[exit.Code], exit.Text)
}
