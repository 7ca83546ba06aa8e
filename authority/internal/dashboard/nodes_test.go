package dashboard

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/dashboard/overview"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
)

func TestBuildNodeRows_FoldsSilentNodesOnlyAboveOnePage(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		nodes   int
		mayFold bool
		rows    int
	}{
		"one page":        {pageRows, true, pageRows},
		"above one page":  {pageRows + 1, true, 1},
		"a filtered list": {pageRows + 1, false, pageRows + 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes := slices.Repeat([]*overview.Node{{State: overview.Silent}}, tc.nodes)
			require.Len(t, buildNodeRows(nodes, tc.mayFold), tc.rows)
		})
	}
}

func TestCountNeighbours_CountsThoseThatWereLateToo(t *testing.T) {
	t.Parallel()
	outage := time.Now()
	newNode := func(place string, renewedAgo time.Duration, uncertainFrom ...time.Time) *overview.Node {
		n := &overview.Node{}
		n.Health.Place = place
		n.Health.RenewedAgo = renewedAgo
		n.Health.UncertainAfter = 10 * time.Second
		for _, start := range uncertainFrom {
			n.Health.Uncertain = append(n.Health.Uncertain, nodehealth.Period{Start: start, Lasted: 20 * time.Second})
		}
		return n
	}
	for name, tc := range map[string]struct {
		other *overview.Node
		want  neighbours
	}{
		"healthy":                    {newNode("east", 0), neighbours{Nodes: 1}},
		"late now":                   {newNode("east", time.Minute), neighbours{Nodes: 1, Affected: 1}},
		"uncertain at the same time": {newNode("east", 0, outage.Add(time.Second)), neighbours{Nodes: 1, Affected: 1}},
		"uncertain at another time":  {newNode("east", 0, outage.Add(time.Minute)), neighbours{Nodes: 1}},
		"in another location":        {newNode("west", 0, outage), neighbours{}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newNode("east", 0, outage)
			require.Equal(t, tc.want, countNeighbours(n, []*overview.Node{n, tc.other}))
		})
	}
}
