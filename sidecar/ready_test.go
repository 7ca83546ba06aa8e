package sidecar

import (
	"context"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/telemetry"
)

// TestReadyzSaysWhyThereIsNoConnection: who looks there first must not have to search the log.
func TestReadyzSaysWhyThereIsNoConnection(t *testing.T) {
	t.Parallel()
	c := DefaultConfig()
	c.Node, c.DataDir = "n1", filepath.Join(t.TempDir(), "data")
	c.Authority = AuthorityConfig{Addresses: []string{"127.0.0.1:1"}, CAFile: "ca", CertificateFile: "cert", KeyFile: "key"}
	s, err := New(c, zap.NewNop())
	require.NoError(t, err)
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	done := make(chan error, 1)
	go func() { done <- s.keeper.Run(ctx, nil) }()
	defer func() {
		stop()
		<-done
		s.close()
	}()
	const why = "no common version of the protocol: the sidecar speaks 2 to 3, the authority 1 to 1; upgrade the authority"
	s.keeper.ConnectFailed(why)
	for s.keeper.Status().Detail == "" {
		_, err := s.keeper.Holds(ctx) // one turn of its loop
		require.NoError(t, err)
	}
	got := httptest.NewRecorder()
	telemetry.Handler(s.reg, s.checkReady).ServeHTTP(got, httptest.NewRequest(http.MethodGet, "/readyz", nil))
	require.Equal(t, http.StatusServiceUnavailable, got.Code)
	require.Equal(t, "not ready: no connection to the authority: "+why+"\n", got.Body.String())
}
