package sites_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/replica/replicatest"
	"github.com/forgeyard/concurrency/authority/internal/sites"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

func TestTheListAroundAPatternHasItsDomainAndThoseInsideIt(t *testing.T) {
	t.Parallel()
	east, _ := inMemoryLink{}.startJoinedSites(t)
	for _, pattern := range []string{"acme/environment:*", "acme/environment:eu-*", "acme/environment:eu-1"} {
		_, err := east.service.NameStandby(t.Context(), replicatest.Admin(), sites.DomainRequest{Pattern: pattern, Site: "west", Reason: "tried"})
		require.NoError(t, err)
	}
	for text, want := range map[string][]domain.Pattern{
		"globex/*":              {"*"},
		"acme/device:board":     {"acme/*"},
		"acme/environment:e*":   {"acme/environment:*", "acme/environment:eu-*", "acme/environment:eu-1"},
		"acme/environment:eu-*": {"acme/environment:eu-*", "acme/environment:eu-1"},
		"acme/environment:eu-1": {"acme/environment:eu-1"},
	} {
		list, err := east.service.Around(t.Context(), replicatest.Admin(), text)
		require.NoError(t, err)
		var got []domain.Pattern
		for _, d := range list.Domains {
			got = append(got, d.Pattern)
		}
		require.Equal(t, want, got, text)
	}
}

func TestI10_WhyASiteWaitsNamesNoDomainOfAnotherTenant(t *testing.T) {
	t.Parallel()
	east, _ := inMemoryLink{}.startJoinedSites(t)
	east.boot = east.boot.Add(time.Hour)
	require.NoError(t, east.service.Attend(t.Context()))

	all, err := east.service.Overview(t.Context(), replicatest.Admin())
	require.NoError(t, err)
	require.Contains(t, all.Waits, "acme/*")
	some, err := east.service.Overview(t.Context(), access.Operator{Name: "globex", Roles: []access.Role{access.Admin}, Tenants: []string{"globex"}})
	require.NoError(t, err)
	require.NotEmpty(t, some.Waits)
	require.NotContains(t, some.Waits, "acme")
}
