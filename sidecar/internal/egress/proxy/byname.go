package proxy

import (
	"cmp"
	"maps"
	"math"
	"net/http"
	"net/url"
	"slices"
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
func (p *Proxy) chooseProviderByPath(c *call, r *http.Request) {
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
			candidates = append(candidates, p.byOrigin[originOf(own)]...)
		}
	}
	c.upstream = slices.MinFunc(candidates, func(a, b *upstream) int { return cmp.Compare(countRest(a), countRest(b)) })
}

// chooseHoldOfJob takes the first hold of the job that may use the provider.
func (p *Proxy) chooseHoldOfJob(c *call) {
	if !p.cfg.Gate.SharesJob(c.key) {
		return
	}
	holds, lost := p.cfg.Gate.ListJobHolds(c.key, c.upstream.mayBeUsedBy)
	if lost != nil {
		holds = append(holds, lost.Term)
	}
	if len(holds) > 0 {
		c.job, c.key = c.key, holds[0].Key
	}
}
