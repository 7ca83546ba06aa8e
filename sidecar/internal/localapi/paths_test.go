package localapi_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEffects_ShowOnlyThePathOfAnUnknownOutcomeOnRequest(t *testing.T) {
	t.Parallel()
	const settled, unknown = "aB3dE6gH9jK2mN5pQ8sT1vW4", "Zy8xW7vU6tS5rQ4pO3nM2lK1"
	s := startWithTracker(t)
	hold := acquire(t, s, `{"scope": "acme/environment:prod", "wait": "60s"}`)
	require.Equal(t, http.StatusOK, writeToTracker(t, s, hold.HoldKey, "/"+settled+"/ok"))
	require.Equal(t, http.StatusInternalServerError, writeToTracker(t, s, hold.HoldKey, "/"+unknown+"/fail"))
	s.Stop()
	s.Run()

	_, masked := call(t, s, "/v1/effects", "")
	require.Contains(t, masked, "POST /.../ok")
	require.Contains(t, masked, "POST /.../fail")
	require.NotContains(t, masked, unknown)

	_, whole := call(t, s, "/v1/effects?unmasked=true", "")
	require.Contains(t, whole, "POST /"+unknown+"/fail")
	require.NotContains(t, whole, settled)
}
