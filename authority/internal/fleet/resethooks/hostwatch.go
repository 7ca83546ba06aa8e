package resethooks

import (
	"maps"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
)

const (
	// WatchInterval is the time between two calls of HostWatch.ObserveSessions.
	WatchInterval = 4 * time.Second
	// hostTimeout is the time without a renewal after which a node is dead. A restart of its sidecar takes less.
	hostTimeout = 30 * time.Second
	// maxGap is the longest time without an observation, or without a renewal of any node, that is no outage.
	maxGap = hostTimeout / 2
)

// HostWatch tells a dead node from one that restarts, and from an outage of the authority. Its times are by the
// clock of the store. The zero value has observed nothing. It is not safe for concurrent use.
type HostWatch struct {
	observedAt time.Time
	// watchedSince is the end of the last gap between two observations.
	watchedSince time.Time
	// unreachedAt is the last observation at which no node had renewed lately.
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
	isReached := false
	for _, s := range sessions {
		renewedAt := s.ExpiresAt.Add(-s.TTL)
		isReached = isReached || now.Sub(renewedAt) <= maxGap
		for _, tenant := range s.Tenants {
			w.aliveUntil[tenantNode{tenant, s.Node}] = renewedAt.Add(max(hostTimeout, s.TTL))
		}
	}
	if !isReached {
		w.unreachedAt = now
	}
	maps.DeleteFunc(w.aliveUntil, func(_ tenantNode, until time.Time) bool { return !now.Before(until) })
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

// WasAuthorityReachable reports whether other nodes have renewed all that time. If none has, the network of the
// authority may have failed instead of a host.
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
