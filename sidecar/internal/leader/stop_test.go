package leader_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/sidecar/internal/drain"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

// pauseEntrance does what a stop does before it cuts what is in flight.
func (f *fixture) pauseEntrance() {
	ended, end := context.WithCancel(f.t.Context())
	end()
	limit := drain.Limit{Begin: func() time.Duration { return 0 }}
	drain.Stop{Limit: limit, Gate: f.sidecar.Gate, Entrance: f.entrance, Pending: &egress.Pending{}, Clock: f.clock, Log: zap.NewNop()}.Await(ended)
}

func TestStop_ElectsNobody(t *testing.T) {
	f := setup(t)
	candidate := f.startController("a")
	f.pauseEntrance()
	require.Contains(t, candidate.renew().Body, "a candidate waits for its next process")
	f.stop()
	f.serve()
	candidate.lead()
}

func TestStop_LetsTheLeaderRenewAndRedirectsItsWrites(t *testing.T) {
	f := setup(t)
	leader := f.startController("a")
	leader.lead()
	f.pauseEntrance()
	require.Equal(t, http.StatusOK, leader.renew().Status)

	awaitResponse := leader.begin(request{Method: "POST", URL: pods + "?fieldManager=shop", Body: "{}"})
	require.Eventually(t, func() bool { return f.logs.FilterMessageSnippet("waits for the next process").Len() > 0 }, waitTimeout, time.Millisecond)
	f.stop()
	redirect := awaitResponse()
	require.Equal(t, http.StatusTemporaryRedirect, redirect.Status, redirect.Body)
	require.Equal(t, pods+"?fieldManager=shop", redirect.Location)
	f.serve()
}

// A stop does not wait for the pooled connections of a controller.
func TestStop_SeesTheLeaderAsAController(t *testing.T) {
	f := setup(t)
	f.startController("a").lead()
	holds := f.sidecar.Gate.View().Holds
	require.Len(t, holds, 1)
	for key := range holds {
		held, err := f.sidecar.Keeper.Held(t.Context(), key)
		require.NoError(t, err)
		require.True(t, held.IsController)
	}
}
