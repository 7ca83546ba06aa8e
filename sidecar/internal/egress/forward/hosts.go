package forward

import (
	"slices"

	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Hosts lists the real addresses of the providers of a hold, as host:port, *.domain:port or *:port. It leaves out
// anyHostURL.
func (f *Forwarder) Hosts(key ownership.Key) []string {
	holds := []ownership.Term{f.cfg.Gate.Term(key)}
	named := f.findTables(key).named
	own := named.listTemplated(holds)
	for _, p := range named.all {
		if hold := findHold(holds, p); hold != nil {
			own = append(own, match{provider: p, hold: hold})
		}
	}
	slices.SortStableFunc(own, compareMatches)
	var hosts []string
	for _, m := range own {
		if m.provider.URL != anyHostURL {
			hosts = append(hosts, m.provider.target())
		}
	}
	return hosts
}
