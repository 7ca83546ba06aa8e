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

// small has the least margin and lock delay that the product accepts. One tick after a heartbeat the
// next one leaves. After two the hold is uncertain, and its call still runs. After three the authority
// may grant the scope again, so an error of one tick breaks a property.
func small() Config {
	b := lease.Budget{TTL: 5 * time.Second, Interval: 1500 * time.Millisecond, UncertainAfter: 2 * tick, Margin: lease.MarginFloor}
	return Config{
		Nodes: []Node{{Name: "node-0", Budget: b}, {Name: "node-1", Budget: b}}, MaxTTL: b.TTL,
		Rule: policy.Rule{MinTTL: lease.TTLFloor, LockDelay: time.Second, ClaimTimeout: 2 * tick, OnUncleanEnd: lease.FreeAfter},
	}
}

func reconciling(c *Config) { c.Rule.OnUncleanEnd = lease.ReconcileAfter }
func recovering(c *Config)  { c.Recovers = true }
func twins(c *Config)       { c.Nodes[1].Name = c.Nodes[0].Name }
func pausing(c *Config)     { c.Nodes[0].Grace = time.Minute }
func queueing(c *Config)    { c.Nodes[1].Wait = time.Minute }

// slowClock makes node 0 count a ttl of a minute for longer than its margin covers.
func slowClock(c *Config) {
	b := lease.Budget{TTL: time.Minute, Interval: 10 * time.Second, UncertainAfter: 50 * time.Second, Margin: lease.MarginFloor}
	c.MaxTTL, c.Rule.LockDelay = b.TTL, b.TTL/5
	c.Nodes[0].Budget, c.Nodes[1].Budget, c.Nodes[0].Drift = b, b, -0.04
}

// script leads a world along one path, on which no property may break.
type script struct {
	World
	t     require.TestingT
	trace []Move
}

func play(t require.TestingT, cfg Config) *script { return &script{World: New(cfg), t: t} }

func (s *script) do(moves ...Move) *script {
	for _, m := range moves {
		var err error
		s.trace = append(s.trace, m)
		if s.World, err = s.Do(m); err != nil {
			require.Fail(s.t, Result{Broken: err, Trace: s.trace}.Story())
		}
	}
	return s
}

// next returns the oldest pending move of a node, of these kinds or of any.
func (s *script) next(node int, kinds ...Kind) (Move, bool) {
	for _, m := range s.Pending() {
		if m.Node == node && (kinds == nil || slices.Contains(kinds, m.Kind())) {
			return m, true
		}
	}
	return Move{}, false
}

// settle makes such moves until there is none.
func (s *script) settle(node int, kinds ...Kind) *script {
	for range 1000 {
		m, ok := s.next(node, kinds...)
		if !ok {
			return s
		}
		s.do(m)
	}
	require.Fail(s.t, "the node does not come to rest", "%v", s.trace[len(s.trace)-10:])
	return s
}

func (s *script) start(node int) *script { return s.do(Restart.On(node)).settle(node) }

func (s *script) own(node int, kinds ...Kind) *script {
	s.do(Ask.On(node)).settle(node, kinds...)
	require.Equal(s.t, []int{node}, s.Users())
	return s
}

// idle: both nodes have a session.
func idle(s *script) *script { return s.start(0).start(1) }

// acquiring: the acquires of both are on their way.
func acquiring(s *script) *script { return idle(s).do(Ask.On(0), Ask.On(1)) }

// granted: the claim of node 0 and the acquire of node 1 are on their way.
func granted(s *script) *script { return acquiring(s).settle(0, Acquire) }

// owned: node 0 owns the scope, and the acquire of node 1 is on its way.
func owned(s *script) *script { return idle(s).own(0).do(Ask.On(1)) }

// dumped is owned, with a dump from before the grant.
func dumped(s *script) *script { return idle(s).do(Dump.Move()).own(0).do(Ask.On(1)) }

// reclaiming: a failover has lost the grant of node 0, and a replica. The reclaim of node 0 and the acquire of
// node 1 are on their way.
func reclaiming(s *script) *script {
	idle(s).do(Dump.Move()).own(0).do(FailOverAlone.Move())
	for range 20 { // the recovery waits for ten sweeps
		if _, sent := s.do(Pass.By(time.Second)).settle(0, Register, Beat, Fetch).settle(1).next(0, Reclaim); sent {
			return s.do(Ask.On(1))
		}
	}
	require.Fail(s.t, "node 0 sends no reclaim", "%v", s.trace)
	return s
}

// suspended: the command of node 0 is paused beyond the expiry of its lease, which a dump has. A heartbeat
// of node 0 and the acquire of node 1 are on their way.
func suspended(s *script) *script {
	idle(s).own(0).do(Dump.Move())
	for range 3 {
		s.do(Pass.By(tick)).settle(1)
	}
	return s.do(Ask.On(1))
}

// copied: node 1 starts on a copy of the directory of the owner.
func copied(s *script) *script { return s.start(0).own(0).do(Copy.On(1)) }

// again is owned under a second lease. The first has ended, and its release is still on its way.
func again(s *script) *script {
	owned(s).do(Force.Move(), Doubt.On(0)).settle(0, Fetch, Beat).do(Doubt.On(0)).settle(0, Fetch)
	return s.own(0, Acquire, Claim, Fetch)
}

// slow gives node 0 a slow disk after a start.
func slow(start func(*script) *script) func(*script) *script {
	return func(s *script) *script { return start(s).do(SlowDisk.On(0)) }
}
