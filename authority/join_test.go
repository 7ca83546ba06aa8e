package authority

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/auth/join"
	"github.com/forgeyard/concurrency/shared/text/conffile"
)

func TestAJoinRuleThatFixesNoOwnerFailsTheCheckAndStopsNoServer(t *testing.T) {
	t.Parallel()
	s := newTestSite(t, StoreSQLite, "")
	withClaim := func(name, pattern string) Config {
		cfg := s.cfg
		cfg.Join = []join.Rule{{
			Issuer:   "https://gitlab.com",
			Audience: "forgeyard",
			Claims:   map[string]string{name: pattern},
			Tenants:  []string{"acme"},
			Nodes:    []string{"job-*"},
		}}
		return cfg
	}
	require.NoError(t, withClaim("project_path", "acme/*").CheckIneffective())
	s.cfg = withClaim("project_path", "acme*")
	require.ErrorContains(t, s.cfg.CheckIneffective(), "join[0].claims: no claim fixes the owner")

	s.start()
	require.Equal(t, 1, s.logs.FilterMessage(conffile.IneffectiveWarning).Len())
	s.Reload(func() (Config, error) { return withClaim("ref", "main"), nil })
	eventually(t, func(t require.TestingT) {
		require.Equal(t, 1, s.logs.FilterMessage("new join rules are in force").Len())
		require.Equal(t, 2, s.logs.FilterMessage(conffile.IneffectiveWarning).Len())
	})
}
