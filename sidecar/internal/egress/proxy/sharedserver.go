package proxy

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// This file applies the scopes of the other providers at the same server. The one with the longest path decides
// which jobs may call a path, however the request spells it and whichever base URL it uses.

// serverPath is the decoded path of a provider's URL at one server.
type serverPath struct {
	origin
	segments string
}

func newServerPath(at origin, segments []string) serverPath {
	return serverPath{at, strings.Join(segments, "\x00")} // no valid path has that byte
}

// indexByServerPath lists each provider under every reading of its path.
func indexByServerPath(byOrigin map[origin][]*upstream) map[serverPath][]*upstream {
	index := map[serverPath][]*upstream{}
	for at, providers := range byOrigin {
		for _, u := range providers {
			for _, own := range u.provider.listNamesAt(at) {
				readings, _ := route.ListPathReadings("/" + strings.TrimPrefix(own.EscapedPath(), "/")) // no request has a bad path
				for _, segments := range readings {
					base := newServerPath(at, segments)
					index[base] = append(index[base], u)
				}
			}
		}
	}
	return index
}

func (p Provider) listNamesAt(at origin) []*url.URL {
	return slices.DeleteFunc(p.Names(), func(own *url.URL) bool { return originOf(own) != at })
}

// listLongest returns the providers with the longest path that a path begins with.
func (t *Table) listLongest(at origin, segments []string) []*upstream {
	for n := len(segments); n >= 0; n-- {
		if found := t.byServerPath[newServerPath(at, segments[:n])]; len(found) > 0 {
			return found
		}
	}
	return nil
}

// checkSharedServer rejects a request to a path of other scopes, and sets c.peers. It needs a classified call.
func (p *Proxy) checkSharedServer(c *call) *gate.Refusal {
	at := c.findOrigin()
	if len(c.table.byOrigin[at]) < 2 {
		return nil
	}
	readings, err := c.listServerReadings()
	if err != nil {
		return badRequest(err.Error())
	}
	for _, segments := range readings {
		longest := c.table.listLongest(at, segments)
		if c.interceptedHost == "" && slices.Contains(longest, c.upstream) { // a base URL says which of them it means
			continue
		}
		if refused := p.checkJobMayUseOne(*c, longest); refused != nil {
			return refused
		}
		c.peers = append(c.peers, longest...)
	}
	return nil
}

// listServerReadings returns the readings of the whole path at the server. It decodes that again only if the
// path of the provider can be read in several ways itself.
func (c call) listServerReadings() ([][]string, error) {
	base := c.serverBasePath()
	if base == "" {
		return c.readings, nil
	}
	if !route.HasOneReading(base + "/") {
		return route.ListPathReadings(c.providerURL(c.path, "").EscapedPath())
	}
	prefix := strings.Split(base[1:], "/")
	readings := make([][]string, len(c.readings))
	for i, below := range c.readings {
		readings[i] = slices.Concat(prefix, below)
	}
	return readings, nil
}

// findOrigin returns the server as the caller has named it.
func (c call) findOrigin() origin {
	provider := c.upstream.provider
	if c.interceptedHost != "" {
		host := canonicalHost(&url.URL{Host: c.interceptedHost})
		for _, own := range provider.Names() {
			if canonicalHost(own) == host {
				return originOf(own)
			}
		}
	}
	return originOf(provider.URL)
}

func (p *Proxy) checkJobMayUseOne(c call, providers []*upstream) *gate.Refusal {
	mayUse := func(t ownership.Term) bool {
		return slices.ContainsFunc(providers, func(u *upstream) bool { return p.isOpenedBy(u, t) })
	}
	t := p.cfg.Gate.Term(c.key)
	if len(providers) == 0 || t.Scope.IsZero() || mayUseOne(providers, t) {
		return nil
	}
	holds, lost := p.cfg.Gate.ListJobHolds(c.jobKey(), mayUse)
	if lost != nil || len(holds) > 0 {
		return lost
	}
	detail := fmt.Sprintf("this path belongs to provider %q, which is not for %s", providers[0].provider.Name, t.Scope)
	return &gate.Refusal{Code: gate.CodeWrongScope, Term: t, Detail: detail}
}

func mayUseOne(providers []*upstream, t ownership.Term) bool {
	return slices.ContainsFunc(providers, func(u *upstream) bool { return u.mayBeUsedBy(t) })
}
