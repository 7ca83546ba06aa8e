package rpc_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/rpc/operatorapi"
)

func TestTheDashboardGetsFormsWithoutATokenAndDoesNotDelayAStop(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pages := http.NewServeMux()
	pages.HandleFunc("POST /", func(w http.ResponseWriter, r *http.Request) { fmt.Fprintf(w, `{"form":%q}`, r.PostFormValue("a")) })
	pages.HandleFunc("GET /", func(w http.ResponseWriter, r *http.Request) {
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	})
	nobody, err := access.NewUsers(nil)
	require.NoError(t, err)
	server, err := operatorapi.NewServer(operatorapi.Config{Certificate: b.cert, Users: nobody, Log: zap.NewNop(), Dashboard: pages})
	require.NoError(t, err)
	l := listen(t)
	b.operatorAddr = l.Addr().String()
	go server.Serve(l)

	require.Equal(t, "1", b.sendRaw("", "POST", "/sign-in", "a=1", "Content-Type", "application/x-www-form-urlencoded").body["form"])
	require.Equal(t, "unknown-path", b.sendRaw("", "POST", "/v1/sign-in", "").body["reason"])
	require.Equal(t, "3.0.3", b.sendRaw("", "GET", "/openapi.json", "").body["openapi"])

	events, err := b.http().Get("https://" + b.operatorAddr + "/events")
	require.NoError(t, err)
	defer events.Body.Close()
	server.Close(t.Context()) // it returns only when the stream has ended
}
