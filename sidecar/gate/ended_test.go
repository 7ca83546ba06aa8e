package gate_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func setupDeployment(t *testing.T) (*clocktest.Manual, *gate.Gate, node.Entry) {
	c := clocktest.New(start)
	g := gate.New(c)
	e := owned(t, c)
	e.Term.Holder = lease.HolderOf("deployment:v42")
	g.Publish(e)
	return c, g, e
}

func requireRejected(t *testing.T, g *gate.Gate, key ownership.Key, code gate.Code, detail string) {
	t.Helper()
	_, refused := g.Admit(key)
	require.Equal(t, code, refused.Code)
	require.Contains(t, refused.Detail, detail)
}

func TestAdmit_NamesHolderAndEndOfALostLease(t *testing.T) {
	t.Parallel()
	c, g, e := setupDeployment(t)
	c.Advance(5 * time.Second)
	e.Term.State = ownership.Lost
	e.Term.Reason = ownership.Revoked
	e.Term.Cause = "force-released"
	g.Publish(e)
	c.Advance(time.Minute)
	requireRejected(t, g, e.Term.Key, gate.CodeLost, "The lease of deployment:v42 ended at 2026-01-01 00:00:05 UTC (force-released)")

	g.Forget(e.Term.Key)
	requireRejected(t, g, e.Term.Key, gate.CodeNoHold,
		"the lease of deployment:v42 on acme/environment:prod ended at 2026-01-01 00:00:05 UTC (force-released); nothing was sent")
	_, refused := g.AdmitRead(e.Term.Key)
	require.NotContains(t, refused.Detail, "v42", "its callers have not checked the user yet")
}

func TestAdmit_DatesAnUnnoticedLossAtTheDeadline(t *testing.T) {
	t.Parallel()
	c, g, e := setupDeployment(t)
	c.Advance(time.Hour)
	requireRejected(t, g, e.Term.Key, gate.CodeLost, "ended at 2026-01-01 00:00:14 UTC (expired)")
}

func TestAdmit_DoesNotCallASharedLeaseEnded(t *testing.T) {
	t.Parallel()
	_, g, outer := setupDeployment(t)
	inner := outer
	inner.Term.Key = ownership.NewKey()
	g.Publish(inner)
	g.Forget(inner.Term.Key)
	requireRejected(t, g, inner.Term.Key, gate.CodeNoHold, "the hold of deployment:v42")
}

func TestForget_RemembersTheLast4096Holds(t *testing.T) {
	t.Parallel()
	_, g, e := setupDeployment(t)
	first := e.Term.Key
	g.Forget(first)
	for range 4096 {
		require.NotNil(t, g.CheckEnded(first))
		e.Term.Key = ownership.NewKey()
		g.Publish(e)
		g.Forget(e.Term.Key)
	}
	require.Nil(t, g.CheckEnded(first))
	require.Contains(t, g.CheckEnded(e.Term.Key).Detail, "(released)")
}

func TestAdmit_NamesWhyAHoldWasReleased(t *testing.T) {
	t.Parallel()
	_, g, e := setupDeployment(t)
	e.Term.State, e.Term.Reason = ownership.Releasing, ownership.CallerGone
	g.Publish(e)
	g.Forget(e.Term.Key)
	requireRejected(t, g, e.Term.Key, gate.CodeNoHold, "(caller-gone)")
}
