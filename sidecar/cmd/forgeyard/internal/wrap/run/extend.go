//go:build linux

package run

import (
	"context"
	"slices"
	"strings"
	"time"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/places"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap"
)

// extension holds what a repeated `forgeyard acquire` extends: the holds of the earlier ones, by lease.
// Only the variables of an earlier one make a repeat, because unrelated jobs can have one lineage.
type extension map[string][]*pb.HoldEvent

// planExtension finds the earlier holds on the scopes of the request. If there are any, the request takes
// the lineage of the job, so that one `forgeyard release` ends all of them.
func (r *scopeRun) planExtension(holds []*pb.HoldEvent) extension {
	outer, leases, earlier := r.app.Env(wrap.LineageVariable, ""), r.inheritedLeases(), extension{}
	if r.flags.lineage != "" && r.flags.lineage != outer {
		return nil
	}
	for _, s := range r.request.scopes {
		if found := wrap.AcquiredHolds(holds, leases[s.String()]); len(found) > 0 {
			earlier[leases[s.String()]] = found
		}
	}
	if len(earlier) > 0 {
		r.request.lineage, r.request.options = outer, append(r.request.options, client.Lineage(outer))
	}
	return earlier
}

// extendHolds lets the earlier holds of these leases last for at least d from now on. It returns how long
// the shortest of the leases lasts then.
func (e extension) extendHolds(ctx context.Context, c *client.Client, parts []client.Part, d time.Duration) (time.Duration, error) {
	var lasts []time.Duration
	for _, p := range parts {
		longest := d
		for _, h := range e[p.Lease()] {
			left := h.GetDetachedFor().AsDuration()
			if longest = max(longest, left); left >= d {
				continue
			}
			if err := c.Extend(ctx, h.GetHoldKey(), d); err != nil {
				return 0, err
			}
		}
		lasts = append(lasts, longest)
	}
	return slices.Min(lasts), nil
}

// coversAll reports whether earlier holds have all of these leases.
func (e extension) coversAll(parts []client.Part) bool {
	return !slices.ContainsFunc(parts, func(p client.Part) bool { return len(e[p.Lease()]) == 0 })
}

// useEarlierAddresses replaces the addresses in variables, which end with the hold of parts.
func (e extension) useEarlierAddresses(variables map[string]string, parts []client.Part) {
	for _, p := range parts {
		for provider, address := range p.Addresses() {
			for name, value := range variables {
				if value == address && strings.HasSuffix(name, "ADDR_"+places.Variable(provider)) {
					variables[name] = e[p.Lease()][0].GetAddresses()[provider]
				}
			}
		}
	}
}
