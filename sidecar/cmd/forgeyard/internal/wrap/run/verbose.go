//go:build linux

package run

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/places"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/httptunnel"
)

// countTimeout bounds how long -v delays the start of the command and the release.
const countTimeout = 10 * time.Second

// fencedCounts has the number of fenced requests of each lease for which the sidecar knows it.
type fencedCounts map[string]int64

// countFencedRequests asks the sidecar, if -v is given. It returns no counts if that fails.
func (r *scopeRun) countFencedRequests(ctx context.Context, c *client.Client) fencedCounts {
	if !r.flags.verbose {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	status, _ := c.API().Status(ctx, &pb.StatusRequest{}) // the counts are then reported as unknown
	counts := fencedCounts{}
	for _, h := range status.GetHolds() {
		if h.FencedRequests != nil {
			counts[h.GetLease()] = h.GetFencedRequests()
		}
	}
	return counts
}

// reportScopes prints the providers of each scope, and warns of a scope that may be misspelt.
func (r *scopeRun) reportScopes(parts []client.Part) {
	if !r.flags.verbose {
		return
	}
	for i, p := range parts {
		if p.Token().Counter() == 1 { // the counter begins again in each generation
			r.app.Say("%s: first use of this scope, or the first since a restore or failover of the authority. If you expected others to use it, check its name", p.Scope())
		}
		r.app.Say("%s: providers: %s", p.Scope(), formatProviders(p, variablePrefix(i)))
	}
}

// formatProviders lists the providers of a scope with the variables that have their addresses.
func formatProviders(p client.Part, prefix string) string {
	variables := map[string][]string{}
	for name := range p.BaseURLs() {
		variables[name] = append(variables[name], "$"+prefix+"URL_"+places.Variable(name))
	}
	for name := range p.Addresses() {
		variables[name] = append(variables[name], "$"+prefix+"ADDR_"+places.Variable(name))
	}
	if len(variables) == 0 {
		return "none"
	}
	var list []string
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		shown := name
		if name == httptunnel.AddressName { // no provider, but the address of several
			shown = "those with connect:// or intercept"
		}
		list = append(list, fmt.Sprintf("%s (%s)", shown, strings.Join(variables[name], ", ")))
	}
	return strings.Join(list, ", ")
}

// reportFencedRequests prints the hosts that the command has reached, and how many requests were fenced.
// It subtracts the counts of before, because a nested run shares its lease with earlier steps.
func (r *scopeRun) reportFencedRequests(parts []client.Part, before, after fencedCounts) {
	if !r.flags.verbose {
		return
	}
	if r.network != nil {
		for _, host := range r.network.ListReachedHosts() {
			r.app.Say("reached %s", host)
		}
	}
	for _, p := range parts {
		first, knewFirst := before[p.Lease()]
		last, knowsLast := after[p.Lease()]
		switch {
		case !knewFirst || !knowsLast:
			r.app.Say("%s: fenced requests: unknown, because the lease has ended, or the sidecar was restarted or is older", p.Scope())
		case last == first:
			r.app.Say("%s: fenced requests: 0. The command sent no write through the sidecar, so only a guard can reject its stale writes", p.Scope())
		default:
			r.app.Say("%s: fenced requests: %d", p.Scope(), last-first)
		}
	}
}
