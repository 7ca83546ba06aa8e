package draw

import (
	"cmp"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// drawSetup draws scopes, authorities and nodes.
func (a *generator) drawSetup() {
	names := []string{"environment:prod", "migration:db", "device:board", "workflow-group:ci", "test-account:pool"}
	for _, name := range someOf(a, 2+a.IntN(2), names) {
		a.drawScope(name)
	}
	a.drawAuthority("east", []string{"a", "b", "c"}[:Nodes+drawValueOrZero(a, 5, 1)])
	if a.OneIn(30) {
		a.drawAuthority("west", []string{"x", "y"})
	}
}

func (a *generator) drawScope(name string) {
	s := story.Scope{
		Name: name, Capacity: drawValueOrZero(a, 4, 2+a.IntN(2)), MaxHold: drawValueOrZero(a, 5, oneOf(a, 10*time.Second, 25*time.Second)),
		SupersedeTimeout: drawValueOrZero(a, 2, 6*time.Second), Hard: a.OneIn(3),
	}
	s.Cleanup = s.SupersedeTimeout > 0
	a.scopes = append(a.scopes, s)
	a.addLine(0, s)
}

func (a *generator) drawAuthority(name string, nodes []string) {
	site := story.Authority{
		Name: name, Replicas: 2 + drawValueOrZero(a, 8, 1), MaxTTL: drawValueOrZero(a, 3, 30*time.Second),
		Sweep: 2500*time.Millisecond - drawValueOrZero(a, 10, 1500*time.Millisecond), // idle sweeps cost much of a history
		Pace:  oneOf[time.Duration](a, 1, 5, 30) * time.Millisecond, OnCall: drawValueOrZero(a, 2, 8*time.Second), Hasty: a.OneIn(3),
	}
	a.authorities = append(a.authorities, site)
	a.addLine(0, site)
	fetchCost := drawValueOrZero(a, 2, 10*time.Millisecond+a.UpTo(50*time.Millisecond))
	for _, node := range nodes {
		n := story.Node{
			Name: node, Authority: name, TTL: cmp.Or(drawValueOrZero(a, 10, 10*time.Second), site.MaxTTL),
			FetchCost: fetchCost, Jitter: oneOf[time.Duration](a, 0, 10, 80) * time.Millisecond,
		}
		n.Claims = n.Jitter == 10*time.Millisecond
		a.nodes = append(a.nodes, n)
		a.addLine(0, n)
	}
}
