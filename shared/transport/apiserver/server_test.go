package apiserver_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/transport/apiserver"
)

const serverURL = "http://api"

// serve returns a client of a server that waits a minute for a body of at most 10 bytes.
func serve(t *testing.T, h http.HandlerFunc) *http.Client {
	limits := apiserver.Limits{Bytes: 10, Within: time.Minute}
	return httptest.NewTestServer(t, apiserver.New(nil, h, limits)).Client()
}

func TestABodyThatDoesNotArriveFails(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		seen := make(chan error, 1)
		client := serve(t, func(_ http.ResponseWriter, r *http.Request) {
			text, err := io.ReadAll(r.Body)
			seen <- fmt.Errorf("%s: %w", text, err)
		})
		conn, err := client.Transport.(*http.Transport).DialContext(t.Context(), "tcp", "api:80")
		require.NoError(t, err)
		defer conn.Close()
		fmt.Fprint(conn, "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\npart")
		require.ErrorContains(t, <-seen, "part: the body of the request did not arrive within 1m0s")

		resp, err := client.Post(serverURL, "text/plain", strings.NewReader("more than ten"))
		require.NoError(t, err)
		resp.Body.Close()
		require.ErrorContains(t, <-seen, "too large")
	})
}

// TestAnAnswerMayTakeLongerThanABody: callers wait for a scope for hours.
func TestAnAnswerMayTakeLongerThanABody(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		client := serve(t, func(w http.ResponseWriter, r *http.Request) {
			text, err := io.ReadAll(r.Body)
			select {
			case <-time.After(time.Hour):
				fmt.Fprintf(w, "%s, %v", text, err)
			case <-r.Context().Done():
			}
		})
		resp, err := client.Post(serverURL, "text/plain", strings.NewReader("all"))
		require.NoError(t, err)
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.Equal(t, "all, <nil>", string(text))
	})
}
