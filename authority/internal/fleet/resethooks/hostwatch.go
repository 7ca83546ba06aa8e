package resethooks

import (
	"maps"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
)

const (
	// WatchInterval is the time between two calls of HostWatch.ObserveSessions.
	WatchInterval = 4 * time.Second
	// hostTimeout is the time without a renewal after which a node is dead. A restart of its sidecar takes less.
	hostTimeout = 30 * time.Second
	// maxGap is the longest time without an observation, or without a renewal of any node, that is no outage.
	maxGap = hostTimeout / 2
	// startTime is how long after its sidecar the USB or the relay of a host may start.
	startTime = 5 * time.Minute
)

// HostWatch tells a dead node from one that restarts, and from an outage of the authority. Its times are by the
// clock of the store. The zero value has observed nothing. It is not safe for concurrent use.
type HostWatch struct {
	observedAt time.Time
	// watchedSince is the end of the last gap between two observations.
	watchedSince time.Time
	// unreachedAt is the last observation at which all nodes had fallen silent together.
	unreachedAt time.Time
	// aliveUntil has the nodes that are not dead. It outlasts a session that was closed.
	aliveUntil map[tenantNode]time.Time
}

type tenantNode struct{ tenant, node string }

// ObserveSessions takes all open sessions, as read after now.
func (w *HostWatch) ObserveSessions(now time.Time, sessions []lease.Session) {
	if now.Before(w.observedAt) || now.Sub(w.observedAt) > maxGap {
		*w = HostWatch{watchedSince: now, aliveUntil: map[tenantNode]time.Time{}}
	}
	w.observedAt = now
	for _, s := range sessions {
		for _, tenant := range s.Tenants {
			w.aliveUntil[tenantNode{tenant, s.Node}] = findLastRenewal(s).Add(max(hostTimeout, s.TTL))
		}
	}
	if haveFallenSilentTogether(now, sessions) {
		w.unreachedAt = now
	}
	maps.DeleteFunc(w.aliveUntil, func(_ tenantNode, until time.Time) bool { return !now.Before(until) })
}

func findLastRenewal(s lease.Session) time.Time { return s.ExpiresAt.Add(-s.TTL) }

// haveFallenSilentTogether reports whether no node has renewed lately, and several were among the last that did.
func haveFallenSilentTogether(now time.Time, sessions []lease.Session) bool {
	var latest time.Time
	for _, s := range sessions {
		if findLastRenewal(s).After(latest) {
			latest = findLastRenewal(s)
		}
	}
	together := 0
	for _, s := range sessions {
		if latest.Sub(findLastRenewal(s)) <= maxGap {
			together++
		}
	}
	return now.Sub(latest) > maxGap && together > 1
}

// AreAllDead reports whether there are nodes, and none has renewed in time although the store has worked.
func (w *HostWatch) AreAllDead(tenant string, nodes ...string) bool {
	if len(nodes) == 0 || w.observedAt.Sub(w.watchedSince) < hostTimeout {
		return false
	}
	return !slices.ContainsFunc(nodes, func(node string) bool {
		_, isAlive := w.aliveUntil[tenantNode{tenant, node}]
		return isAlive
	})
}

// WasAuthorityReachable is false if all nodes have lately been silent together. Then the network of the
// authority has probably failed, and not a host.
func (w *HostWatch) WasAuthorityReachable() bool {
	return w.observedAt.Sub(w.unreachedAt) >= hostTimeout
}

// HasDeadHost reports whether any node with a hook is dead.
func (r *Registry) HasDeadHost(w *HostWatch) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, d := range r.declared {
		if slices.ContainsFunc(d.Tenants, func(tenant string) bool { return w.AreAllDead(tenant, d.Node) }) {
			return true
		}
	}
	return false
}

// RecordReturn notes that a node which had hooks before has a new sidecar process, as after a reboot. That covers the
// outages that a HostWatch misses, because they are short or the authority has shared them.
func (r *Registry) RecordReturn(n store.Node, now boottime.Instant) {
	key := store.NodeKey(n.Name, n.Tenants)
	r.mu.Lock()
	defer r.mu.Unlock()
	if d, hasHooks := r.declared[key]; hasHooks {
		d.startingUntil = now.Add(startTime)
		r.declared[key] = d
	}
}

// HasJustReturned reports whether this replica has recorded the return of a node within startTime.
func (r *Registry) HasJustReturned(node string, tenants []string, now boottime.Instant) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return now.Before(r.declared[store.NodeKey(node, tenants)].startingUntil)
}
