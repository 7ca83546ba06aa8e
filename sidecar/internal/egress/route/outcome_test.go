package route_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

func TestHasNeedsAPlaceInXML(t *testing.T) {
	t.Parallel()
	rules := route.Outcomes{{Status: 207, At: route.Location{Of: route.OfJSON, Name: "/a"}, Has: "b", Says: effect.VerdictFailed}}
	require.ErrorContains(t, rules.Check(), `outcomes[0].has "b": needs an xml: place`)
	rules[0].At.Of = route.OfXML
	require.NoError(t, rules.Check())
}

func TestStarts_MatchesOnlyTheBeginning(t *testing.T) {
	t.Parallel()
	rules := route.Outcomes{{Status: 500, At: route.Location{Of: route.OfJSON, Name: "/message"}, Starts: "bad field", Says: effect.VerdictFailed}}
	require.NoError(t, rules.Check())
	for message, want := range map[string]bool{"bad field .dta": true, "webhook: bad field": false, "": false} {
		_, matches := rules.Judge(500, func(route.Location) (string, bool, error) { return message, message != "", nil }, nil)
		require.Equal(t, want, matches, message)
	}
	rules[0].At = route.Location{}
	require.ErrorContains(t, rules.Check(), "needs a place")
}
