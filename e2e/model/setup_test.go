package model_test

import (
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	. "github.com/forgeyard/concurrency/e2e/model"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
)

// tick is the step of time in a search.
const tick = 2 * time.Second

// smallConfig has the least margin and lock delay that the product accepts. One tick after a heartbeat the
// next one leaves. After two the hold is uncertain, and its call still runs. After three the authority
// may grant the scope again, so an error of one tick breaks a property.
func smallConfig() Config {
	b := lease.Budget{TTL: 5 * time.Second, Interval: 1500 * time.Millisecond, UncertainAfter: 2 * tick, Margin: lease.MarginFloor}
	return Config{
		Nodes:  []Node{{Name: "node-0", Budget: b}, {Name: "node-1", Budget: b}},
		MaxTTL: b.TTL,
		Rule:   policy.Rule{MinTTL: lease.TTLFloor, LockDelay: time.Second, ClaimTimeout: 2 * tick, OnUncleanEnd: lease.FreeAfter},
	}
}

func withReconcile(c *Config)    { c.Rule.OnUncleanEnd = lease.ReconcileAfter }
func withRecovery(c *Config)     { c.Recovers = true }
func withSameNodeName(c *Config) { c.Nodes[1].Name = c.Nodes[0].Name }
func withGrace(c *Config)        { c.Nodes[0].Grace = time.Minute }
func withQueue(c *Config)        { c.Nodes[1].Wait = time.Minute }

// slowClock makes node 0 count a ttl of a minute for longer than its margin covers.
func slowClock(c *Config) {
	b := lease.Budget{TTL: time.Minute, Interval: 10 * time.Second, UncertainAfter: 50 * time.Second, Margin: lease.MarginFloor}
	c.MaxTTL, c.Rule.LockDelay = b.TTL, b.TTL/5
	c.Nodes[0].Budget = b
	c.Nodes[1].Budget = b
	c.Nodes[0].Drift = -0.04
}

// script leads a world along one path, on which no property may break.
type script struct {
	World
	t     require.TestingT
	trace []Move
}

func newScript(t require.TestingT, cfg Config) *script { return &script{World: New(cfg), t: t} }

func (s *script) applyMoves(moves ...Move) *script {
	for _, m := range moves {
		var err error
		s.trace = append(s.trace, m)
		s.World, err = s.Do(m)
		if err != nil {
			require.Fail(s.t, Result{Broken: err, Trace: s.trace}.Story())
		}
	}
	return s
}

// nextMove returns the oldest pending move of a node, of these kinds or of any.
func (s *script) nextMove(node int, kinds ...Kind) (Move, bool) {
	for _, m := range s.Pending() {
		if m.Node == node && (kinds == nil || slices.Contains(kinds, m.Kind())) {
			return m, true
		}
	}
	return Move{}, false
}

// deliverPending makes such moves until there is none.
func (s *script) deliverPending(node int, kinds ...Kind) *script {
	for range 1000 {
		m, ok := s.nextMove(node, kinds...)
		if !ok {
			return s
		}
		s.applyMoves(m)
	}
	require.Fail(s.t, "the node does not come to rest", "%v", s.trace[len(s.trace)-10:])
	return s
}

func (s *script) startNode(node int) *script {
	return s.applyMoves(Restart.On(node)).deliverPending(node)
}

func (s *script) acquireScope(node int, kinds ...Kind) *script {
	s.applyMoves(Ask.On(node)).deliverPending(node, kinds...)
	require.Equal(s.t, []int{node}, s.Users())
	return s
}

// startIdle: both nodes have a session.
func startIdle(s *script) *script { return s.startNode(0).startNode(1) }

// startAcquiring: the acquires of both are on their way.
func startAcquiring(s *script) *script { return startIdle(s).applyMoves(Ask.On(0), Ask.On(1)) }

// startGranted: the claim of node 0 and the acquire of node 1 are on their way.
func startGranted(s *script) *script { return startAcquiring(s).deliverPending(0, Acquire) }

// startOwned: node 0 owns the scope, and the acquire of node 1 is on its way.
func startOwned(s *script) *script { return startIdle(s).acquireScope(0).applyMoves(Ask.On(1)) }

// startDumped is owned, with a dump from before the grant.
func startDumped(s *script) *script {
	return startIdle(s).applyMoves(Dump.Move()).acquireScope(0).applyMoves(Ask.On(1))
}

// startReclaiming: a failover has lost the grant of node 0, and a replica. The reclaim of node 0 and the acquire of
// node 1 are on their way.
func startReclaiming(s *script) *script {
	startIdle(s).applyMoves(Dump.Move()).acquireScope(0).applyMoves(FailOverAlone.Move())
	for range 20 { // the recovery waits for ten sweeps
		if _, sent := s.applyMoves(Pass.By(time.Second)).deliverPending(0, Register, Beat, Fetch).deliverPending(1).nextMove(0, Reclaim); sent {
			return s.applyMoves(Ask.On(1))
		}
	}
	require.Fail(s.t, "node 0 sends no reclaim", "%v", s.trace)
	return s
}

// startSuspended: the command of node 0 is paused beyond the expiry of its lease, which a dump has. A heartbeat
// of node 0 and the acquire of node 1 are on their way.
func startSuspended(s *script) *script {
	startIdle(s).acquireScope(0).applyMoves(Dump.Move())
	for range 3 {
		s.applyMoves(Pass.By(tick)).deliverPending(1)
	}
	return s.applyMoves(Ask.On(1))
}

// startCopied: node 1 starts on a copy of the directory of the owner.
func startCopied(s *script) *script { return s.startNode(0).acquireScope(0).applyMoves(Copy.On(1)) }

// startOwnedAgain is owned under a second lease. The first has ended, and its release is still on its way.
func startOwnedAgain(s *script) *script {
	startOwned(s).applyMoves(Force.Move(), Doubt.On(0)).deliverPending(0, Fetch, Beat).applyMoves(Doubt.On(0)).deliverPending(0, Fetch)
	return s.acquireScope(0, Acquire, Claim, Fetch)
}

// withSlowDisk gives node 0 a slow disk after a start.
func withSlowDisk(start func(*script) *script) func(*script) *script {
	return func(s *script) *script { return start(s).applyMoves(SlowDisk.On(0)) }
}
