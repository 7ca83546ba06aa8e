package model_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "github.com/forgeyard/concurrency/e2e/model"
)

func TestI1_ExhaustiveSearchWithADelegation(t *testing.T) {
	runScenarios(t, delegationScenarios, withDelegation, requireSafe)
	runScenarios(t, filterGuarded(delegationScenarios), withDelegation, requireViolation)
}

// Their numbers of states are multiplied, because holds divides those of live grants.
var delegationScenarios = []scenario{
	{
		name: "recall against the next use", states: 8 * 109_000, from: runUse, configure: withQueue,
		bounds: boundsOf(5, kinds{{Fetch, Convert, Release}, {Acquire}}, ticks(1), doubt, UpTo(2, Leave.On(0)), once(Ask.On(0))),
	},
	{
		name: "force release and expiry", states: 8 * 79_000, from: runUse, off: Off{Applied: true},
		bounds: boundsOf(3, kinds{{Beat, Convert}, {Beat, Acquire}}, ticks(4), force),
	},
	{
		name: "restart", states: 8 * 150_000, from: withSlowDisk(runUse), configure: withQueue,
		bounds: boundsOf(5, kinds{{Register, Fetch, Convert, Release}, {Acquire}}, leave, once(Ask.On(0)), once(Restart.On(0), Stop.On(0))),
	},
	{
		name: "delayed grant of the delegation", states: 8 * 106_000, from: requestDelegation,
		bounds: boundsOf(4, kinds{{Release, Fetch, Beat}, {Acquire}}, ticks(1), force, doubt, once(Ask.On(0))),
	},
}

func withDelegation() Config {
	cfg := liveAtGrant()
	cfg.Rule.Delegate = new(time.Minute)
	return cfg
}

// requestDelegation: the second release of node 0 and the acquire of node 1 are on their way.
func requestDelegation(s *script) *script {
	return startIdle(s).acquireScope(0).applyMoves(Leave.On(0)).deliverPending(0).acquireScope(0).applyMoves(Leave.On(0), EndCall.On(0), Ask.On(1))
}

// runUse: node 0 has granted the scope by itself, and the acquire of node 1 is on its way.
func runUse(s *script) *script {
	requestDelegation(s).deliverPending(0).applyMoves(Ask.On(0))
	require.Equal(s.t, []int{0}, s.Users())
	return s
}
