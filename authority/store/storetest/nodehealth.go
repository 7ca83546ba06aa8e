package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/nodehealth"
)

func testNodeHealthIsMerged(t *testing.T, b *Bench) {
	visit := func(tenant string) store.Node {
		n, err := b.Store.SeeNode(t.Context(), store.Visit{Node: "n1", Tenants: []string{tenant}, Certificate: b.newCertificate("ca", 0)})
		require.NoError(t, err)
		return n
	}
	require.Zero(t, visit("acme").Health)
	visit("beta")
	visit("gamma")
	at := b.Start.Now.UTC().Round(0)
	first := nodehealth.Report{
		Place: "eu-west-2c", Observed: time.Hour, Renewal: nodehealth.Renewal{Usual: time.Millisecond, Slowest: time.Second}, ClockAhead: new(-time.Minute),
		Uncertain: []nodehealth.Past{{Ago: time.Minute, Lasted: 7 * time.Second, Cause: nodehealth.SlowDisk, Lost: true}},
	}
	restarted := nodehealth.Report{Place: "lab", Observed: time.Second}
	require.NoError(t, b.Store.ReportHealth(t.Context(), []store.HealthReport{
		{Node: "n1", Tenants: []string{"acme"}, Report: first, At: at}, {Node: "n1", Tenants: []string{"beta"}, Report: first, At: at},
		{Node: "n1", Tenants: []string{"delta"}, Report: first, At: at}, {Node: "never-seen", Tenants: []string{"acme"}, Report: first, At: at},
	}))
	other := b.DB.Open(t)
	require.NoError(t, other.ReportHealth(t.Context(), []store.HealthReport{{Node: "n1", Tenants: []string{"beta"}, Report: restarted, At: at.Add(time.Minute)}}))
	require.NoError(t, other.ReportHealth(t.Context(), nil))

	want := nodehealth.Health{}.Merge(first, at)
	require.Len(t, want.Uncertain, 1)
	require.Equal(t, want, visit("acme").Health, "a registration leaves it")
	all, err := other.Nodes(t.Context())
	require.NoError(t, err)
	require.Len(t, all, 3, "a report makes no node")
	require.Equal(t, want, all[0].Health)
	require.Equal(t, want.Merge(restarted, at.Add(time.Minute)), all[1].Health)
	require.Zero(t, all[2].Health, "a namesake of another tenant")
}
