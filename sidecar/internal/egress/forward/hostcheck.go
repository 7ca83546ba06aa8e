package forward

import (
	"context"
	"fmt"

	"go.uber.org/zap"
)

// adviceForUnresolvedHost is for names that only jobs can resolve, too. The resolver of Go has no mDNS.
const adviceForUnresolvedHost = "If the name is right, such as one in .local, list its address in the provider's url, or add the name to /etc/hosts"

// ListHostWarnings looks up the names of providers, and returns a warning for each that has no address. A lookup
// that the end of ctx cuts short counts as one without a response.
func ListHostWarnings(ctx context.Context, providers []Provider) []string {
	// The resolver of a Forwarder would remember the results, and decide by them while the name servers are down.
	return newHostResolver(ctx, zap.NewNop()).listWarnings(providers)
}

func (r *hostResolver) listWarnings(providers []Provider) (warnings []string) {
	hosts := listResolvableHosts(newProviderTable(providers).all)
	r.resolveHosts(hosts)
	for _, host := range hosts {
		switch r.hosts[host].problem {
		case nameNotFound:
			warnings = append(warnings, fmt.Sprintf("the provider's host %s does not resolve, so the sidecar cannot connect to it, "+
				"and its scopes do not protect its address. %s", host, adviceForUnresolvedHost))
		case noResponse:
			warnings = append(warnings, fmt.Sprintf("no name server responds for the provider's host %s, so the sidecar cannot connect to it. "+
				"Check the name servers. %s", host, adviceForUnresolvedHost))
		case noProblem:
		}
	}
	return warnings
}
