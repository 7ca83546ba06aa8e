package localapi_test

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestWatch_ShowsTheGraceOnlyToACallerThatAsks(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, sidecartest.Options{Grace: time.Minute})
	asks := acquire(t, s, `{"scope": "acme/environment:prod", "detach": "600s", "grace": true}`)
	plain := acquire(t, s, `{"scope": "acme/environment:staging", "detach": "600s"}`)
	for query, want := range map[string]string{
		asks.HoldKey + "&grace=true":  "60s",
		asks.HoldKey:                  "",
		plain.HoldKey + "&grace=true": "",
	} {
		resp, err := dial(s.Socket).Get("http://sidecar/v1/watch?hold_key=" + query)
		require.NoError(t, err)
		var first struct{ Grace string }
		require.NoError(t, json.NewDecoder(resp.Body).Decode(&first))
		resp.Body.Close()
		require.Equal(t, want, first.Grace)
	}
}

func TestCalls_OfASuspendedHoldWaitForTheVerdict(t *testing.T) {
	t.Parallel()
	for path, c := range map[string]struct{ fields, want string }{
		"/v1/release":       {`"succeeded": true`, `"reason":"released"`},
		"/v1/effects/begin": {`"provider": "git", "operation": "push"`, `"state":"started"`},
	} {
		t.Run(path, func(t *testing.T) {
			t.Parallel()
			s := sidecartest.Start(t, sidecartest.Options{Grace: 10 * time.Minute})
			held := acquire(t, s, `{"scope": "acme/environment:prod", "wait": "60s", "grace": true}`)
			key, err := ownership.ParseKey(held.HoldKey)
			require.NoError(t, err)
			s.SkipToDeadline()
			isSuspended := func() bool {
				_, status := call(t, s, "/v1/status", "")
				return s.Gate.Term(key).State == ownership.Uncertain && hasField(status, `"deadline_in":"0s"`)
			}
			require.Eventually(t, isSuspended, patience, 10*time.Millisecond)
			endOutage := &httptrace.ClientTrace{WroteRequest: func(httptrace.WroteRequestInfo) { s.Authority.SetSilent(false) }}
			body := strings.NewReader(`{"hold_key": "` + held.HoldKey + `", ` + c.fields + `}`)
			req, err := http.NewRequestWithContext(httptrace.WithClientTrace(t.Context(), endOutage), http.MethodPost, "http://sidecar"+path, body)
			require.NoError(t, err)
			resp, err := dial(s.Socket).Do(req)
			require.NoError(t, err)
			defer resp.Body.Close()
			content, err := io.ReadAll(resp.Body)
			require.NoError(t, err)
			text := string(content)
			require.Equal(t, http.StatusOK, resp.StatusCode, text)
			require.True(t, hasField(text, c.want), text)
			require.False(t, hasField(text, `"state":"lost"`), text)
			require.NotEqual(t, ownership.Lost, s.Gate.Term(key).State)
		})
	}
}

// hasField ignores spaces, which protojson adds at random.
func hasField(text, field string) bool {
	return strings.Contains(strings.ReplaceAll(text, " ", ""), field)
}
