package proxy_test

import (
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	testpb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/egresstest"
)

func TestI11_AnOutcomeThatItsCallerHasSeenSurvivesAKill(t *testing.T) {
	t.Parallel()
	o := options{flush: time.Hour}
	put := func(t *testing.T, answer http.HandlerFunc) *bench {
		b := setup(t, record(t, answer).addr, o)
		b.send("PUT", "/plans/x", "plan")
		return b
	}
	for name, call := range map[string]func(t *testing.T) *bench{
		"status": func(t *testing.T) *bench {
			return put(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
		},
		"chunks": func(t *testing.T) *bench {
			return put(t, func(w http.ResponseWriter, _ *http.Request) { w.(http.Flusher).Flush() })
		},
		"gRPC": func(t *testing.T) *bench {
			b := setup(t, serve(t).addr, o)
			_, err := b.dial(false).UnaryCall(t.Context(), &testpb.SimpleRequest{Payload: payload("plan")})
			require.NoError(t, err)
			return b
		},
		"tunnel": func(t *testing.T) *bench {
			up, _ := shell(t)
			b := setup(t, up.addr, options{flush: o.flush, routes: tunnels().routes})
			conn, in := b.exec()
			require.NoError(t, conn.CloseWrite())
			_, err := io.ReadAll(in)
			require.NoError(t, err)
			return b
		},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, []effect.State{effect.Succeeded}, egresstest.ListStatesAfterKill(t, call(t).file))
		})
	}
}
