package node_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestFindKeys_SelectsTheMatchingHoldsOfOneUser(t *testing.T) {
	t.Parallel()
	const otherUser = 7
	b := setup(t)
	outer, outerLease := b.acquireWith(withScope("a"), withLineage("build-7"), withJob("ci-1"))
	inner := b.startWith(withScope("a"), withLineage("build-7/test"), withJob("ci-1/inner"), withParent(outer))
	require.Equal(t, outerLease.ID, b.currentTerm(inner).Lease)
	similar, similarLease := b.acquireWith(withScope("b"), withLineage("build-70"), withJob("ci-2/loan"))
	foreign, foreignLease := b.acquireWith(withScope("c"), withLineage("build-7"), func(r *node.Request) { r.UID = otherUser })
	waiting := b.startWith(withScope("d"))

	type keys = []ownership.Key
	for name, tc := range map[string]struct {
		filter node.Filter
		want   keys
	}{
		"no value":                  {node.Filter{}, nil},
		"an empty lease":            {node.Filter{Leases: []string{""}}, nil},
		"a shared lease":            {node.Filter{Leases: []string{outerLease.ID}}, keys{outer, inner}},
		"a lineage":                 {node.Filter{Lineage: "build-7"}, keys{outer, inner}},
		"a part that shares":        {node.Filter{Lineage: "build-7/test"}, keys{outer, inner}},
		"the end of a job":          {node.Filter{JobSuffix: "/loan"}, keys{similar}},
		"a scope without a lease":   {node.Filter{Scopes: []scope.Scope{environmentScope("d")}}, keys{waiting}},
		"a key":                     {node.Filter{Key: similar}, keys{similar}},
		"several, the oldest first": {node.Filter{Key: waiting, Leases: []string{similarLease.ID}, Lineage: "build-7"}, keys{outer, inner, similar, waiting}},
		"a hold of another user":    {node.Filter{Key: foreign, Leases: []string{foreignLease.ID}}, nil},
		"as the other user":         {node.Filter{UID: otherUser, Lineage: "build-7"}, keys{foreign}},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, tc.want, b.node.FindKeys(tc.filter)) })
	}
}

func TestFindKeys_AllocatesNothingForOtherHolds(t *testing.T) {
	countAllocations := func(others int) float64 {
		b := setupWithHolds(t, others)
		_, own := b.acquireHold()
		filter := node.Filter{Leases: []string{own.ID}, Lineage: "build-7", JobSuffix: "/loan"}
		require.Len(t, b.node.FindKeys(filter), 1)
		return testing.AllocsPerRun(10, func() { b.node.FindKeys(filter) })
	}
	require.InDelta(t, countAllocations(1), countAllocations(1000), 3)
}
