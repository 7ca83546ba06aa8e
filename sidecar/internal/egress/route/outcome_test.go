package route_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

func TestHasNeedsAPlaceInXML(t *testing.T) {
	t.Parallel()
	rules := route.Outcomes{{Status: 207, At: route.Place{Of: route.OfJSON, Name: "/a"}, Has: "b", Says: effect.VerdictFailed}}
	require.ErrorContains(t, rules.Check(), `outcomes[0].has "b": needs an xml: place`)
	rules[0].At.Of = route.OfXML
	require.NoError(t, rules.Check())
}
