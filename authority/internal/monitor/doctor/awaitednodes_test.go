package doctor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/shared/lease"
)

func TestCheckUnreconciled_SaysHowToExcuseOnlyANodeThatCannotReport(t *testing.T) {
	t.Parallel()
	now := time.Unix(1e9, 0)
	f := &facts{
		rules: lease.Facts{Now: now, MaxTTL: time.Minute},
		awaited: []coordinator.Reporter{
			{Node: "dead", Tenants: []string{"acme"}, ExpiresAt: now.Add(-time.Hour)},
			{Node: "old", Tenants: []string{"acme"}, ExpiresAt: now.Add(time.Second)},
			{Node: "stolen", Tenants: []string{"acme"}, Revoked: true},
		},
	}
	found := checkUnreconciled(f).findings
	require.Len(t, found, 3)
	require.Contains(t, found[0].Command, "forgeyard nodes remove dead --tenant acme")
	require.NotContains(t, found[1].Command, "remove")
	require.Contains(t, found[2].Command, "forgeyard nodes remove stolen")
	require.Contains(t, found[2].Advice, "It is revoked")
}
