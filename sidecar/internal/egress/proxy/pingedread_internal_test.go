package proxy

import (
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPings_TheIdleConnectionEndsWithItsCaller(t *testing.T) {
	t.Parallel()
	closed := make(chan struct{})
	up := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	up.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateClosed {
			close(closed)
		}
	}
	up.Start()
	defer up.Close()
	ours, _ := net.Pipe()
	caller := newBoundConn(ours, connBinding{})
	reads := WithCallerSocket(t.Context(), caller).Value(callerTransportKey{}).(*callerTransport)
	reads.transport = &http.Transport{} // it has no idle timeout
	resp, err := (&http.Client{Transport: reads.transport}).Get(up.URL)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.NoError(t, caller.Close())
	<-closed
}
