package inmemory_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

var (
	rack1      = phone("rack-1", "serial=1")
	rack2      = phone("rack-2", "serial=2")
	cleanEnd   = inmemory.Ending{Why: lease.Released}
	anyDevices = []string{"acme/device:*"}
)

// newLabWithHook returns a lab whose node has declared a reset hook for all devices.
func newLabWithHook(t *testing.T, cfg inmemory.Config) lab {
	return newLabWithHookFor(t, cfg, anyDevices[0])
}

func newLabWithHookFor(t *testing.T, cfg inmemory.Config, pattern string) lab {
	w := newWorld(t)
	s := session{t: t, at: w.start(cfg), caller: inmemory.Caller{Node: "lab", Tenants: []string{"acme"}}}
	a, _, err := s.at.Nodes.Register(t.Context(), s.caller, inmemory.Registration{
		CommandID:  s.at.NewID(),
		Nonce:      "nonce",
		BootID:     "boot",
		TTL:        ttl,
		ResetHooks: []store.ResetHook{{Match: pattern}},
	})
	require.NoError(t, err)
	s.id = a.Session.ID
	return lab{world: w, session: s, t: t}
}

// allowAnyDevice returns a policy whose valid scopes have each device name.
func allowAnyDevice(rules ...policy.Rule) policy.Config {
	return policy.Config{Version: 1, Rules: rules, Scopes: anyDevices}
}

func newLabWithRack1(t *testing.T) lab {
	return newLabWithHook(t, inmemory.Config{Devices: []inmemory.Device{rack1}, Policy: allowAnyDevice()})
}

func (s session) listToClean() (names []string) {
	records, err := s.at.Nodes.ToClean(s.t.Context(), s.caller, anyDevices)
	require.NoError(s.t, err)
	for _, r := range records {
		names = append(names, r.Scope.Name())
	}
	return names
}

func TestMisspeltDevice_IsRefused(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		device  string
		request inmemory.Acquisition
		hint    string
	}{
		"a similar name":          {"Rack-1", toWork, "did you mean acme/device:rack-1?"},
		"no similar name":         {"oscilloscope", toWork, "`forgeyard devices` lists the names"},
		"a patient request":       {"rack1", inmemory.Acquisition{Wait: time.Hour, Patient: true}, "add it to `devices`"},
		"an heir without holder":  {"rack1", inmemory.Acquisition{Heir: true, Wait: time.Hour}, "add it to `devices`"},
		"a pipeline without keep": {"rack1", inmemory.Acquisition{Lineage: "p"}, "add it to `devices`"},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLabWithHook(t, inmemory.Config{Devices: []inmemory.Device{rack1}})
			a := l.askFor(c.device, c.request)
			require.Equal(t, lease.InvalidRequest, a.Reason)
			require.Contains(t, a.Detail, c.hint)
		})
	}
}

func TestMisspeltDevice_IsRefusedInAPreview(t *testing.T) {
	t.Parallel()
	l := newLabWithHook(t, inmemory.Config{Devices: []inmemory.Device{rack1}})
	_, err := l.at.Operators.PreviewPolicy(t.Context(), admin(), operator.PolicyQuery{Scopes: []string{"acme/device:rack1"}})
	require.ErrorContains(t, err, "did you mean acme/device:rack-1?")
}

func TestMisspeltDevice_WhatHasBegunGoesOn(t *testing.T) {
	t.Parallel()
	l := newLabWithHook(t, inmemory.Config{})
	ofPipeline := inmemory.Acquisition{Lineage: "p"}
	held := l.holdDevice("old", ofPipeline)
	l.reload(rack1)
	require.Equal(t, lease.InvalidRequest, l.askFor("old", toWork).Reason)

	l.endLease(held, inmemory.Ending{Why: lease.Released, KeepFor: time.Minute})
	l.endLease(l.holdDevice("old", ofPipeline), vanish)
	l.reportReset(l.holdDevice("old", toClean), "")
	require.Equal(t, lease.InvalidRequest, l.askFor("old", ofPipeline).Reason)
}

func TestUnlisted_HasNoWarningWithoutAHook(t *testing.T) {
	t.Parallel()
	l := newLabWithHookFor(t, inmemory.Config{Devices: []inmemory.Device{rack1}, Policy: allowAnyDevice()}, "acme/device:rack-*")
	require.Empty(t, l.holdDevice("meter", toWork).Warning())
}

func TestUnlisted_EachUseHasAWarningAndNoReset(t *testing.T) {
	t.Parallel()
	l := newLabWithRack1(t)
	for range 3 {
		held := l.holdDevice("rack1", toWork)
		require.Contains(t, held.Warning(), "is not reset")
		require.True(t, held.SkipsReset())
		require.Equal(t, held.Warning(), l.set().Leases[0].Warning())
		require.Equal(t, lease.Busy, l.askFor("rack1", toWork).Code)
		l.endLease(held, cleanEnd)
		require.Empty(t, l.listToClean())
	}
	l.holdDevice("oscilloscope", toWork)
	l.reload(rack1, rack2)
	require.Empty(t, l.holdDevice("rack-2", toWork).Warning(), "a new entry does not wait for an unlisted name")
}

func TestUnlisted_NoHookFollowsAnUncleanEnd(t *testing.T) {
	t.Parallel()
	l := newLabWithRack1(t)
	held := l.holdDevice("rack1", toWork)
	l.endLease(held, vanish)
	held = l.holdDevice("rack1", toWork)
	require.True(t, held.SkipsReset())
	l.endLease(held, inmemory.Ending{Why: lease.Released, Quiescence: lease.Quiescence{Unknown: 1}})
	require.Equal(t, lease.ScopeBlocked, l.askFor("rack1", toWork).Reason)
	require.Empty(t, l.listToClean())
	require.Equal(t, lease.ScopeBlocked, l.askFor("rack1", toClean).Reason)
}

func TestUnlisted_ExplainShowsThatTheInventoryOverridesARule(t *testing.T) {
	t.Parallel()
	rule := policy.Rule{Match: anyDevices[0], MaxHold: time.Hour, OnUncleanEnd: lease.CleanAfter}
	l := newLabWithHook(t, inmemory.Config{
		Devices: []inmemory.Device{rack1},
		Policy:  allowAnyDevice(rule),
	})
	l.holdDevice("rack1", toWork)
	x, err := l.at.Operators.Explain(t.Context(), admin(), "acme/device:rack1")
	require.NoError(t, err)
	require.Subset(t, x.PolicyValues, []policy.Value{
		{Key: "max_hold", Text: "1h0m0s", From: "policy.rules[0]"},
		{Key: "on_unclean_end", Text: "reconcile", From: "devices"},
	})
}

func TestUnlisted_IsResetOnceItIsListed(t *testing.T) {
	t.Parallel()
	for name, isHeld := range map[string]bool{"while free": false, "while held": true} {
		t.Run(name, func(t *testing.T) {
			l := newLabWithRack1(t)
			held := l.holdDevice("rack-2", toWork)
			if isHeld {
				l.reload(rack1, rack2)
			}
			l.endLease(held, cleanEnd)
			l.reload(rack1, rack2)
			require.NotEqual(t, lease.Acquired, l.askForAny("serial=2").Code)
			require.Equal(t, []string{"rack-2"}, l.listToClean())
			reset := l.holdDevice("rack-2", toClean)
			require.Equal(t, "2", reset.Labels.Value("serial"))
			require.False(t, reset.SkipsReset())
			l.reportReset(reset, "")
			require.Empty(t, l.holdDevice("rack-2", toWork).Warning())
		})
	}
}

func TestUnlisted_KeepsTheHookOfWhatMayBeADevice(t *testing.T) {
	t.Parallel()
	for name, first := range map[string][]inmemory.Device{
		"granted without an inventory": nil, "removed from the inventory": {rack1, rack2}, "reset by an older sidecar": {rack1},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLabWithHook(t, inmemory.Config{Devices: first, Policy: allowAnyDevice()})
			l.reportReset(l.holdDevice("rack-2", toWork), "")
			l.reload(rack1)
			held := l.holdDevice("rack-2", toWork)
			require.False(t, held.SkipsReset())
			l.endLease(held, cleanEnd)
			require.Equal(t, []string{"rack-2"}, l.listToClean())
		})
	}
}

func TestUnlisted_APoolHasNoWarning(t *testing.T) {
	t.Parallel()
	rule := policy.Rule{Match: "acme/device:accounts", Requirement: lease.Capacity, Capacity: 2}
	l := newLabWithHook(t, inmemory.Config{Devices: []inmemory.Device{rack1}, Policy: policy.Config{Rules: []policy.Rule{rule}}})
	held := l.holdDevice("accounts", toWork)
	require.Empty(t, held.Warning())
	require.False(t, held.SkipsReset())
}

func TestUnlisted_KeepsItsHookAfterADataLoss(t *testing.T) {
	t.Parallel()
	east := newCompanyWithConfig(t, inmemory.Config{Policy: allowAnyDevice()}, "east").sites["east"]
	east.cfg.Devices = []inmemory.Device{rack1}
	require.NoError(t, east.ReloadDevices(t.Context(), east.cfg.Devices))
	first := east.node("first")
	held := first.holdDevice("rack1", toWork)
	require.True(t, held.SkipsReset())
	first.endLease(held, cleanEnd)

	n := east.restoreBesideADeadNode()
	east.report(first)
	east.excuse("dead")
	require.Contains(t, n.listToClean(), "rack1")
	require.False(t, n.holdDevice("rack1", toClean).SkipsReset())
	unseen := n.holdDevice("rack-9", toWork)
	require.False(t, unseen.SkipsReset(), "the lost history may know it")
}

func TestUnlisted_KeepsItsHookWhereAnotherSiteMayKnowIt(t *testing.T) {
	t.Parallel()
	c := newCompanyWithConfig(t, inmemory.Config{Policy: allowAnyDevice()}, "east", "west")
	east := c.sites["east"]
	require.NoError(t, east.ReloadDevices(t.Context(), []inmemory.Device{rack1}))
	n := east.node("lab")
	c.pass(time.Second)
	held := n.holdDevice("rack1", toWork)
	require.False(t, held.SkipsReset())
}

func TestUnlisted_AForecastPromisesNoReset(t *testing.T) {
	t.Parallel()
	l := newLabWithRack1(t)
	listed, unlisted := l.holdDevice("rack-1", toWork), l.holdDevice("rack1", toWork)
	node := operator.NodeRow{Session: lease.Session{ID: l.id, Tenants: l.caller.Tenants}}
	node.Name = l.caller.Node
	out, err := l.at.Operators.PreviewRevokeNode(t.Context(), inmemory.Admin("sre"), node)
	require.NoError(t, err)
	require.Equal(t, []scope.Scope{listed.Scope}, out.Reset)
	require.Equal(t, []scope.Scope{unlisted.Scope}, out.Blocked)
}

func TestMisspeltDevice_GetsAWarningIfOnlyAWildcardAllowsIt(t *testing.T) {
	t.Parallel()
	valid := policy.Config{Version: 1, Scopes: []string{"acme/device:rack-*", "acme/device:rack-x"}}
	l := newLabWithHook(t, inmemory.Config{Devices: []inmemory.Device{rack1}, Policy: valid})
	require.Contains(t, l.holdDevice("rack-l", toWork).Warning(), "did you mean acme/device:rack-1?")
	require.NotContains(t, l.holdDevice("rack-x", toWork).Warning(), "did you mean")
}

func TestMisspeltDevice_IsDrainedWithAWarning(t *testing.T) {
	t.Parallel()
	l := newLabWithHook(t, inmemory.Config{Devices: []inmemory.Device{rack1}})
	drain := func(name string) lease.Answer {
		r := inmemory.ReservationRequest{CommandID: l.session.at.NewID(), Kind: reservation.Drain, On: "acme/device:" + name, Why: "repair", Cause: "maintenance"}
		a, _, err := l.at.Operators.CreateReservation(t.Context(), inmemory.Admin("sre"), r)
		require.NoError(t, err)
		require.Equal(t, lease.Done, a.Code, a.Detail)
		return a
	}
	require.Contains(t, drain("rak-1").Detail, "is not in the inventory; did you mean acme/device:rack-1?")
	require.Empty(t, drain("rack-1").Detail)
}
