package proxy_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
)

func TestWrite_RecordsTheCauseOfAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	for want, respond := range map[effect.UnknownCause]http.HandlerFunc{
		effect.CauseNoResponse: func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		effect.CauseOther:      func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) },
	} {
		b := setup(t, startRecorder(t, respond).addr, options{})
		b.sendRequest("POST", "/plans", "x")
		got := b.awaitOutcome()
		require.Equal(t, effect.Unknown, got.State)
		require.Equal(t, want, got.UnknownCause)
	}
}
