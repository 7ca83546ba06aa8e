package apiserver_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/transport/apiserver"
)

func TestAnEndlessAnswerEndsAtAStopEvenIfNobodyReadsIt(t *testing.T) {
	t.Parallel()
	for name, rest := range map[string]func(http.ResponseWriter, *http.Request){
		"waits": func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
		"writes": func(w http.ResponseWriter, _ *http.Request) {
			for err := error(nil); err == nil; {
				_, err = w.Write(make([]byte, 1<<20))
			}
		},
	} {
		for _, http2 := range []bool{false, true} {
			stopping, stop := context.WithCancel(t.Context())
			ended := make(chan struct{})
			server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				defer close(ended)
				apiserver.ServeUntil(stopping, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					w.(http.Flusher).Flush()
					rest(w, r)
				}), w, r)
			}))
			server.EnableHTTP2 = http2
			server.StartTLS()
			resp, err := server.Client().Get(server.URL)
			require.NoError(t, err, name)
			stop()
			<-ended
			resp.Body.Close()
			server.Close()
		}
	}
}

func TestABoundBodyIsPassedOnUpToItsLimit(t *testing.T) {
	t.Parallel()
	read := func(body string) (string, error) {
		r := apiserver.Limits{Bytes: 3}.Bound(httptest.NewRecorder(), httptest.NewRequest("POST", "/", strings.NewReader(body)))
		text, err := io.ReadAll(r.Body)
		return string(text), err
	}
	text, err := read("a=1")
	require.NoError(t, err)
	require.Equal(t, "a=1", text)
	_, err = read("a=12")
	require.ErrorContains(t, err, "too large")
}
