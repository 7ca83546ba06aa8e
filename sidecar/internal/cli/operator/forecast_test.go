package operator

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

func TestExplainRequest_PrintsTheForecastOfTheAuthority(t *testing.T) {
	t.Parallel()
	explain := func(forecast ...string) string {
		var g show.Grid
		var out strings.Builder
		writeRequestLines(&g, &pb.ExplainResponse{State: "waiting", Forecast: forecast})
		require.NoError(t, g.Write(&out))
		return out.String()
	}
	require.Contains(t, explain("The scope is frozen.", "The job fails."), "forecast: The scope is frozen. The job fails.")
	require.NotContains(t, explain(), "forecast")
}

func TestScopeRows_NameAllThatClosesAScope(t *testing.T) {
	t.Parallel()
	var g show.Grid
	var out strings.Builder
	writeScopeRows(&g, []*pb.ListedScope{{State: "frozen", OtherStates: []string{"blocked"}}}, &jobFinder{})
	require.NoError(t, g.Write(&out))
	require.Contains(t, out.String(), "frozen,blocked")
}
