package egress_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestPermit_CountsUnderEachLeaseBeforeItsFirstWrite(t *testing.T) {
	t.Parallel()
	g, named := hold(t)
	other := g.Term(named)
	other.Key, other.Lease = ownership.NewKey(), "other"
	job := &node.JobLeases{Held: []ownership.Key{named, other.Key}}
	g.Publish(node.Entry{Term: g.Term(named), Job: job}, node.Entry{Term: other, Job: job})
	call := egress.Call{Gate: g, Hold: named, MayUse: func(ownership.Term) bool { return true }}

	permit, refused := call.Admit()
	require.Nil(t, refused)
	require.EqualValues(t, 1, g.InFlight(named))
	require.EqualValues(t, 1, g.InFlight(other.Key))

	permit.Done()
	require.Zero(t, g.InFlight(named))
	require.Zero(t, g.InFlight(other.Key))
}
