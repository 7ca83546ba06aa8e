package localapi_test

import (
	"fmt"
	"net/http"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestBeginEffect_NamesTheEndOfAReleasedLease(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	held := acquire(t, s, fmt.Sprintf(`{"scope":"acme/environment:prod","pid":%d}`, os.Getpid()))
	key, err := ownership.ParseKey(held.HoldKey)
	require.NoError(t, err)
	forgotten := make(chan struct{})
	s.Gate.OnForget(key, func() { close(forgotten) })
	code, text := call(t, s, "/v1/release", `{"hold_key":"`+held.HoldKey+`"}`)
	require.Equal(t, http.StatusOK, code, text)
	<-forgotten

	code, text = call(t, s, "/v1/effects/begin", `{"hold_key":"`+held.HoldKey+`","provider":"git","operation":"push"}`)
	require.Equal(t, http.StatusNotFound, code)
	require.Regexp(t, `the lease of \S+ on acme/environment:prod ended at .* UTC \(released\); nothing was sent`, text)
}
