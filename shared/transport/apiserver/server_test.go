package apiserver_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/transport/apiserver"
)

func serve(t *testing.T, within time.Duration, h http.HandlerFunc) *httptest.Server {
	t.Helper()
	srv := httptest.NewServer(apiserver.New(nil, h, apiserver.Limits{Bytes: 10, Within: within}))
	t.Cleanup(srv.Close)
	return srv
}

func TestABodyThatDoesNotArriveFails(t *testing.T) {
	t.Parallel()
	seen := make(chan error, 1)
	srv := serve(t, 100*time.Millisecond, func(_ http.ResponseWriter, r *http.Request) {
		text, err := io.ReadAll(r.Body)
		seen <- fmt.Errorf("%s: %w", text, err)
	})
	c, err := net.Dial("tcp", srv.Listener.Addr().String())
	require.NoError(t, err)
	defer c.Close()
	fmt.Fprint(c, "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\npart")
	require.ErrorContains(t, <-seen, "part: the body of the request did not arrive within 100ms")

	resp, err := http.Post(srv.URL, "text/plain", strings.NewReader("more than ten"))
	require.NoError(t, err)
	resp.Body.Close()
	require.ErrorContains(t, <-seen, "too large")
}

// TestAnAnswerMayTakeLongerThanABody: callers wait for a scope for hours. Here one waits until the
// time of a later one is over.
func TestAnAnswerMayTakeLongerThanABody(t *testing.T) {
	t.Parallel()
	began, over := make(chan struct{}), make(chan struct{})
	srv := serve(t, 100*time.Millisecond, func(w http.ResponseWriter, r *http.Request) {
		text, err := io.ReadAll(r.Body)
		if err != nil {
			close(over)
			return
		}
		close(began)
		select {
		case <-over:
			fmt.Fprintf(w, "%s, %v", text, r.Context().Err())
		case <-r.Context().Done():
		}
	})
	go func() {
		<-began
		c, err := net.Dial("tcp", srv.Listener.Addr().String())
		if err == nil {
			fmt.Fprint(c, "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\npart")
			<-over
			c.Close()
		}
	}()
	resp, err := http.Post(srv.URL, "text/plain", strings.NewReader("all"))
	require.NoError(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Equal(t, "all, <nil>", string(text))
}
