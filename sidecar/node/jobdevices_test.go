package node_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func deviceScope(name string) scope.Scope {
	s, _ := scope.Parse("acme/device:" + name)
	return s
}

// borrow acquires a device for the job "desk", as `forgeyard acquire` does.
func (b *testBed) borrow(name string, labels device.Labels, options ...requestOption) lease.Lease {
	named := func(r *node.Request) { r.Scope = deviceScope(name) }
	b.startWith(append(options, named, withJob("desk"), withDetach)...)
	granted := b.newGrant()
	granted.Answer.Lease.Labels = labels
	b.applyEvent(granted)
	l := *granted.Answer.Lease
	l.State = lease.Live
	b.applyEvent(b.newReply(b.takeMessage(isClaim), lease.Claimed, &l))
	return l
}

// asFixture asks for any devices, in the job "desk".
func asFixture(selectors ...device.Labels) requestOption {
	queue, _ := device.Queue("acme")
	return func(r *node.Request) {
		r.Job = "desk"
		r.ShareDevices = true
		r.ScopeRequest = node.ScopeRequest{Scope: queue, Labels: selectors[0]}
		for _, selector := range selectors[1:] {
			r.More = append(r.More, node.ScopeRequest{Scope: queue, Labels: selector})
		}
	}
}

func TestShareDevices_UsesTheDevicesOfTheJobInTurn(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.borrow("b1", "model=imx8")
	other := b.borrow("b2", "model=imx8")
	first := b.startWith(asFixture("model=imx8"))
	second := b.startWith(asFixture("model=imx8"))
	third := b.startWith(asFixture("model=imx8"))
	b.requireOwners(2, first, second, third)

	b.applyEvent(node.Release{Hold: second})
	b.requireOwners(2, first, third)
	require.Equal(t, other.ID, b.currentTerm(third).Lease)
	require.False(t, b.hasPending(isAcquire))
	require.False(t, b.hasPending(isRelease))
}

func TestShareDevices_MatchesEveryKindOfRequest(t *testing.T) {
	t.Parallel()
	byName := func(r *node.Request) { r.ScopeRequest = node.ScopeRequest{Scope: deviceScope("b2")} }
	for name, row := range map[string]struct {
		change requestOption
		want   string // empty: the authority is asked
	}{
		"a set of values":     {asFixture("os in (14,15)"), "b2"},
		"an exclusion":        {asFixture("os!=13"), "b2"},
		"a missing label":     {asFixture("!usb"), "b2"},
		"two equals signs":    {asFixture("os==14"), "b2"},
		"a wide and a narrow": {asFixture("model=imx8", "usb"), "b2"},
		"a name":              {byName, "b2"},
		"another model":       {change: asFixture("model=rpi")},
		"another job":         {change: withJob("other")},
		"without the option":  {change: func(r *node.Request) { r.ShareDevices = false }},
	} {
		t.Run(name, func(t *testing.T) {
			b := setup(t)
			b.borrow("b1", "model=imx8,os=13,usb=yes")
			b.borrow("b2", "model=imx8,os=14")
			key := b.startWith(asFixture("model=imx8"), row.change)
			require.Equal(t, row.want == "", b.hasPending(isAcquire))
			if row.want != "" {
				b.requireOwners(1, key)
				require.Equal(t, deviceScope(row.want), b.currentTerm(key).Scope)
			}
		})
	}
}

func TestShareDevices_TakesNoOtherDeviceThanThoseOfTheJob(t *testing.T) {
	t.Parallel()
	b := setup(t)
	l := b.borrow("b1", "model=imx8")
	requireRefused := func(key ownership.Key, detail string) {
		t.Helper()
		require.Equal(t, ownership.Refused, b.notices[key].Reason)
		require.Contains(t, b.notices[key].Detail, detail)
		require.False(t, b.hasPending(isAcquire))
	}
	requireRefused(b.startWith(asFixture("model=imx8", "model=imx8")), "too few of the wanted devices: only acme/device:b1.")
	requireRefused(b.startWith(asFixture("model=imx8", "model=rpi")), "too few")
	requireRefused(b.startWith(asFixture("model=imx8"), func(r *node.Request) { r.UID = 7; r.ConfinedBy = b.node.Keys()[0] }), "as another user")

	b.loseLease(l)
	requireRefused(b.startWith(asFixture("model=imx8")), "its lease has ended")
}

func TestShareDevices_HasTheGraceOfTheJob(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.borrow("b1", "model=imx8", withGrace)
	b.borrow("b2", "model=rpi")
	require.True(t, b.notices[b.startWith(asFixture("model=imx8"))].Grace)
	require.False(t, b.notices[b.startWith(asFixture("model=rpi"))].Grace)
}
