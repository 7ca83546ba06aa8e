package policy_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

func named(t *testing.T, text string) scope.Scope {
	t.Helper()
	s, err := scope.Parse(text)
	require.NoError(t, err)
	return s
}

func resolve(t *testing.T, c policy.Config, r policy.Request, scopes ...string) policy.Resolution {
	t.Helper()
	require.NoError(t, c.Validate())
	for _, s := range scopes {
		r.ScopeRequests = append(r.ScopeRequests, policy.ScopeRequest{Scope: named(t, s)})
	}
	out, err := policy.Resolve(c.Find, r)
	require.NoError(t, err)
	return out
}

func TestPriorityBoundsAreThoseOfTheQueue(t *testing.T) {
	t.Parallel()
	require.Equal(t, waitqueue.MaxPriority, policy.DefaultMaxPriority)
}

func TestFC39_ModeIsThatOfTheRequestAndIsToldWithItsOrigin(t *testing.T) {
	t.Parallel()
	c := policy.Config{Version: 4, Rules: []policy.Rule{{Match: "acme/workflow-group:*", Mode: lease.ModeCancelPrevious}}}
	byPolicy := resolve(t, c, policy.Request{}, "acme/workflow-group:ci")
	require.Equal(t, lease.ModeCancelPrevious, byPolicy.Mode)
	require.Equal(t, "policy.rules[0]", byPolicy.Scopes[0].Why["mode"])

	asked := resolve(t, c, policy.Request{Mode: lease.ModeQueue}, "acme/workflow-group:ci")
	require.Equal(t, lease.ModeQueue, asked.Mode)
	require.Equal(t, "the request", asked.Scopes[0].Why["mode"])
	require.Equal(t, uint64(4), asked.Version)
}

func TestEachRequirementTakesWhatItNeeds(t *testing.T) {
	t.Parallel()
	c := policy.Config{Rules: []policy.Rule{
		{Match: "acme/custom:none", Requirement: lease.None},
		{Match: "acme/custom:optimistic", Requirement: lease.Optimistic},
		{Match: "acme/runner-fleet:big", Capacity: 5},
	}}
	for text, want := range map[string]policy.Decision{
		"acme/custom:none":       {Requirement: lease.None},
		"acme/custom:optimistic": {Requirement: lease.Optimistic},
		"acme/environment:prod":  {Requirement: lease.Exclusive, Units: 1, Of: 1},
		"acme/runner-fleet:big":  {Requirement: lease.Capacity, Units: 3, Of: 5},
	} {
		r := policy.Request{ScopeRequests: []policy.ScopeRequest{{Scope: named(t, text), Units: max(want.Units, 1)}}}
		got := resolve(t, c, r).Scopes[0]
		require.Equal(t, want, policy.Decision{Requirement: got.Requirement, Units: got.Units, Of: got.Of}, text)
	}
}

func TestAllowParallelLiftsADefaultAndNoLimitThatSomebodySet(t *testing.T) {
	t.Parallel()
	c := policy.Config{Rules: []policy.Rule{
		{Match: "acme/workflow-group:four", MaxParallel: 4, Mode: lease.ModeAllowParallel},
		{Match: "acme/workflow-group:one", Requirement: lease.Exclusive},
		{Match: "acme/environment:sandbox", Mode: lease.ModeAllowParallel},
	}}
	for _, tc := range []struct {
		scope string
		asked lease.Mode
		need  lease.Requirement
		mode  lease.Mode
		why   string
	}{
		{"acme/workflow-group:ci", lease.ModeAllowParallel, lease.None, lease.ModeAllowParallel, "the request"},
		{"acme/workflow-group:four", "", lease.Capacity, lease.ModeQueue, "policy.rules[0] says allow-parallel, but requirement capacity is in force (policy.rules[0])"},
		{"acme/workflow-group:one", lease.ModeAllowParallel, lease.Exclusive, lease.ModeQueue, "the request says allow-parallel, but requirement exclusive is in force (policy.rules[1])"},
		{"acme/environment:sandbox", "", lease.None, lease.ModeAllowParallel, "policy.rules[2]"},
		{"acme/environment:prod", lease.ModeAllowParallel, lease.Exclusive, lease.ModeQueue, "the request says allow-parallel, but requirement exclusive is in force (default of environment)"},
	} {
		got := resolve(t, c, policy.Request{Mode: tc.asked}, tc.scope)
		require.Equal(t, tc.need, got.Scopes[0].Requirement, tc.scope)
		require.Equal(t, tc.mode, got.Mode, tc.scope)
		require.Equal(t, tc.why, got.Scopes[0].Why["mode"], tc.scope)
	}
}

func TestFC32_SomeOperationsAreNeverVictims(t *testing.T) {
	t.Parallel()
	for op, victim := range map[lease.Operation]bool{
		"": true, "deploy": true, "plan": true, "rollback": false, "Rollback": false, "destroy": false, "publish": false, "migration": false,
	} {
		got := resolve(t, policy.DefaultConfig(), policy.Request{Operation: op}, "acme/workflow-group:ci")
		require.Equal(t, victim, got.Supersedable, "%q", op)
	}
	got := resolve(t, policy.DefaultConfig(), policy.Request{Operation: "rollback"}, "acme/workflow-group:ci")
	require.Equal(t, "rollback is never superseded", got.Scopes[0].Why["supersedable"])
}

func TestFC33_WhatCallerAndCalledBothNameIsAskedForOnce(t *testing.T) {
	t.Parallel()
	fleet := policy.Config{Rules: []policy.Rule{{Match: "acme/runner-fleet:*", Capacity: 4}}}
	got, err := policy.Resolve(fleet.Find, policy.Request{ScopeRequests: []policy.ScopeRequest{
		{Scope: named(t, "acme/runner-fleet:big"), Units: 2},
		{Scope: named(t, "acme/workflow-group:Release")},
		{Scope: named(t, "acme/runner-fleet:BIG"), Units: 3},
		{Scope: named(t, "acme/workflow-group:release")},
	}})
	require.NoError(t, err)
	require.Len(t, got.Scopes, 2)
	require.Negative(t, got.Scopes[0].Scope.ID().Compare(got.Scopes[1].Scope.ID()), "the order in which scopes are locked")
	for _, d := range got.Scopes {
		if d.Scope.Kind() == scope.RunnerFleet {
			require.Equal(t, 3, d.Units)
		}
	}
}

func TestSeveralScopesTakeTheMostCarefulOfTheirPolicies(t *testing.T) {
	t.Parallel()
	five := 5
	c := policy.Config{Rules: []policy.Rule{
		{Match: "acme/workflow-group:*", Mode: lease.ModeCancelPrevious, WaitTimeout: time.Minute, MaxPriority: &five},
	}}
	both := []string{"acme/workflow-group:ci", "acme/environment:prod"}
	got := resolve(t, c, policy.Request{Priority: 5}, both...)
	require.Equal(t, lease.ModeQueue, got.Mode)
	require.Equal(t, time.Minute, got.Wait)
	require.False(t, got.Supersedable, "the environment is not")
	require.Equal(t, 5, got.Priority)
}

func TestWhatNoScopeAdmitsIsRefusedWithItsRule(t *testing.T) {
	t.Parallel()
	zero := 0
	c := policy.Config{Rules: []policy.Rule{{Match: "acme/device:*", MaxPriority: &zero, WaitTimeout: time.Minute}}}
	scopeRequest := []policy.ScopeRequest{{Scope: named(t, "acme/device:board")}}
	long, minus := time.Hour, -time.Second
	for want, r := range map[string]policy.Request{
		`priority "1": acme/device:board allows 0 to 0 (policy.rules[0]); the key max_priority of its policy sets that limit`:      {ScopeRequests: scopeRequest, Priority: 1},
		`priority "-1": acme/device:board allows 0 to 0 (policy.rules[0]); the key max_priority of its policy sets that limit`:     {ScopeRequests: scopeRequest, Priority: -1},
		`wait "1h0m0s": acme/device:board allows 0s to 1m0s (policy.rules[0]); the key wait_timeout of its policy sets that limit`: {ScopeRequests: scopeRequest, Wait: &long},
		`wait "-1s": acme/device:board allows 0s to 1m0s (policy.rules[0]); the key wait_timeout of its policy sets that limit`:    {ScopeRequests: scopeRequest, Wait: &minus},
		`mode "fifo": must be queue, cancel-previous, reject-new, allow-parallel or latest`:                                        {ScopeRequests: scopeRequest, Mode: "fifo"},
		`scopes "": must name at least one`: {},
	} {
		_, err := policy.Resolve(c.Find, r)
		var invalid *policy.InvalidError
		require.ErrorAs(t, err, &invalid)
		require.EqualError(t, err, want)
	}
}

func TestARequestThatMayNotWaitDoesNot(t *testing.T) {
	t.Parallel()
	require.Equal(t, time.Hour, resolve(t, policy.DefaultConfig(), policy.Request{}, "acme/device:board").Wait)
	none := time.Duration(0)
	require.Zero(t, resolve(t, policy.DefaultConfig(), policy.Request{Wait: &none}, "acme/device:board").Wait)
	require.Zero(t, resolve(t, policy.DefaultConfig(), policy.Request{Mode: lease.ModeRejectNew}, "acme/device:board").Wait)
}
