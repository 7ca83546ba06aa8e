package dashboard

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/jba/templatecheck"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

// typeChecked is a frame whose Data has a type that the checker can follow.
type typeChecked[T any] struct {
	frame
	Data T
}

// Without this test, a wrong name shows only when a page reaches the branch that has it.
func TestEveryBranchOfEveryTemplateFitsItsData(t *testing.T) {
	t.Parallel()
	data := map[string]any{
		"audit": typeChecked[*auditData]{}, "authority": frame{}, "blocked": typeChecked[blockedData]{}, "calls": typeChecked[callsData]{}, "error": frame{},
		"devices": typeChecked[devicesData]{}, "drain": typeChecked[drainData]{}, "scope-at": typeChecked[scopeAtData]{},
		"find": typeChecked[*findData]{}, "force-release": typeChecked[releaseData]{}, "force-release-late": typeChecked[releaseData]{},
		"freeze": typeChecked[*freezeData]{}, "home": typeChecked[homeData]{}, "job": typeChecked[jobData]{}, "job-ended": typeChecked[jobData]{},
		"key": typeChecked[keyData]{}, "leases": typeChecked[*leasesData]{}, "legend": frame{}, "lift": typeChecked[liftData]{},
		"message": typeChecked[message]{}, "node": typeChecked[nodePageData]{}, "nodes": typeChecked[nodesData]{}, "open-unchecked": typeChecked[releaseData]{},
		"priority": typeChecked[priorityData]{}, "reopened": typeChecked[reopenedData]{}, "reservations": typeChecked[reservationsData]{},
		"reserve": typeChecked[reserveData]{}, "revoke": typeChecked[revokeData]{}, "scope": typeChecked[*scopeData]{},
		"scope-closed": typeChecked[*scopeData]{}, "sign-in": typeChecked[struct{ OIDC bool }]{}, "waiting": typeChecked[waitingData]{},

		"lease": typeChecked[leaseData]{}, "scopes": typeChecked[scopesData]{}, "trends": typeChecked[trendsData]{}, "device-trends": typeChecked[deviceTrendsData]{},

		"sites": typeChecked[*sitesData]{}, "domain": typeChecked[*domainData]{}, "overlap": typeChecked[overlapData]{},
		"handover": typeChecked[handoverData]{}, "cancel-handover": typeChecked[*domainData]{}, "standby": typeChecked[*domainData]{},
		"take-over": typeChecked[*domainData]{}, "take-over-confirm": typeChecked[takeOverData]{}, "open-domain": typeChecked[*domainData]{},
	}
	pages, err := listTemplates((&Dashboard{}).templateFuncs())
	require.NoError(t, err)
	require.ElementsMatch(t, slices.Collect(maps.Keys(pages)), slices.Collect(maps.Keys(data)))
	for name, parse := range pages {
		page, err := parse()
		require.NoError(t, err, name)
		assert.NoError(t, templatecheck.CheckHTML(page, data[name]), name)
	}
}

func TestWhose_LinksOnlyToASafeAddress(t *testing.T) {
	t.Parallel()
	pages, err := listTemplates((&Dashboard{}).templateFuncs())
	require.NoError(t, err)
	home, err := pages["home"]()
	require.NoError(t, err)
	const link = `<a href="https://ci.example.com/1" rel="noreferrer" target="_top">CI job</a>`
	for origin, want := range map[lease.Origin]string{
		{}:                                 "",
		{Link: "https://ci.example.com/1"}: " <small>(" + link + ")</small>",
		{Link: "https://ci.example.com/1", By: "<b>ada"}: " <small>(" + link + " of &lt;b&gt;ada)</small>",
		{Link: "javascript:alert(1)", By: "ada"}:         " <small>(started by ada)</small>",
		{Link: "//ci.example.com/1"}:                     "",
		{Link: "https://ada:secret@ci.example.com/1"}:    "",
	} {
		var got strings.Builder
		require.NoError(t, home.ExecuteTemplate(&got, "whose-beside", origin))
		assert.Equal(t, want, got.String(), origin)
	}
}
