package gate_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/sidecar/gate"
)

func TestAdmittedRequestsAreCountedOverAllHoldsOfALease(t *testing.T) {
	t.Parallel()
	c := clocktest.New(start)
	g := gate.New(c)
	outer := owned(t, c)
	inner := owned(t, c)
	restored := owned(t, c)
	restored.Term.Lease, restored.Restored = "R", true
	g.Publish(outer, inner, restored)
	expect := func(lease string, want int64, wantKnown bool) {
		t.Helper()
		n, known := g.CountAdmitted(lease)
		require.Equal(t, want, n)
		require.Equal(t, wantKnown, known)
	}
	_, refused := g.AdmitRead(outer.Term.Key)
	require.Nil(t, refused)
	expect("L", 0, true)
	expect("R", 0, false)

	p, refused := g.AdmitUncounted(inner.Term.Key)
	require.Nil(t, refused)
	p.Done()
	expect("L", 0, true)

	p, refused = g.Admit(inner.Term.Key)
	require.Nil(t, refused)
	p.Done()
	g.Forget(inner.Term.Key)
	g.Publish(outer)
	expect("L", 1, true)

	c.Advance(time.Minute)
	_, refused = g.Admit(outer.Term.Key)
	require.NotNil(t, refused)
	_, refused = g.AdmitUncounted(outer.Term.Key)
	require.NotNil(t, refused)
	expect("L", 1, true)
	g.Forget(outer.Term.Key)
	expect("L", 0, false)
}

func TestHasReadAllWrites_IsFalseForALeaseFromBeforeARestart(t *testing.T) {
	t.Parallel()
	c := clocktest.New(start)
	g := gate.New(c)
	restored := owned(t, c)
	restored.Term.Lease = "R"
	restored.Restored = true
	g.Publish(owned(t, c), restored)
	require.True(t, g.HasReadAllWrites("L"))
	require.False(t, g.HasReadAllWrites("R"))
}
