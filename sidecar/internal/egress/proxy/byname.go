package proxy

import (
	"cmp"
	"maps"
	"math"
	"net/http"
	"net/url"
	"slices"

	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// This file completes a request to the provider's own name. Its connection only says to which job it belongs, and
// to which host it goes.

// origin is a server that several providers can share.
type origin struct{ scheme, host string }

func originOf(u *url.URL) origin { return origin{u.Scheme, canonicalHost(u)} }

// indexByOrigin lists the providers of each origin by name, so that their order in the configuration decides nothing.
func indexByOrigin(providers map[string]*upstream) map[origin][]*upstream {
	index := map[origin][]*upstream{}
	for _, name := range slices.Sorted(maps.Keys(providers)) {
		for _, own := range providers[name].provider.Names() {
			at := originOf(own)
			index[at] = append(index[at], providers[name])
		}
	}
	return index
}

// chooseProviderByPath takes the provider with the longest path that fits, of those at the same server. Of equal
// ones it keeps that of the connection.
func (c *call) chooseProviderByPath(r *http.Request) {
	host := canonicalHost(&url.URL{Host: r.Host})
	countRest := func(u *upstream) int {
		if rest, fits := u.provider.trimBasePath(host, c.path); fits {
			return len(rest)
		}
		return math.MaxInt
	}
	candidates := []*upstream{c.upstream}
	for _, own := range c.upstream.provider.Names() {
		if canonicalHost(own) == host {
			candidates = append(candidates, c.table.byOrigin[originOf(own)]...)
		}
	}
	c.upstream = slices.MinFunc(candidates, func(a, b *upstream) int { return cmp.Compare(countRest(a), countRest(b)) })
}

// chooseHoldOfJob takes the first hold of the job that may use the provider, with the table of that hold.
func (p *Proxy) chooseHoldOfJob(c *call) {
	if !p.cfg.Gate.SharesJob(c.key) {
		return
	}
	u := c.upstream
	holds, lost := p.cfg.Gate.ListJobHolds(c.key, func(t ownership.Term) bool { return p.isOpenedBy(u, t) })
	if lost != nil {
		holds = append(holds, lost.Term)
	}
	if len(holds) == 0 {
		return
	}
	table := p.findTable(holds[0].Key)
	if own := table.findSameProvider(u); own != nil { // else the hold has just been forgotten
		c.job, c.key = c.key, holds[0].Key
		c.table, c.upstream = table, own
	}
}
