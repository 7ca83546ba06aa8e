package proxy_test

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/errorform"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// optionsFromConfig returns the options for a provider with the routes of a configuration file.
func optionsFromConfig(t *testing.T, text string) options {
	t.Helper()
	var file struct {
		Routes []route.Route `config:"routes"`
	}
	require.NoError(t, conffile.Parse(&file, []byte(text)))
	return options{routes: file.Routes}
}

// reply is one answer of a provider.
type reply struct {
	status  int // 0: the connection breaks instead
	body    string
	header  []string
	chunked bool
	broken  bool // the body breaks off
}

func (a reply) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	if a.status == 0 {
		panic(http.ErrAbortHandler)
	}
	for i := 0; i < len(a.header); i += 2 {
		w.Header().Set(a.header[i], a.header[i+1])
	}
	w.WriteHeader(a.status)
	io.WriteString(w, a.body)
	if a.chunked || a.broken {
		http.NewResponseController(w).Flush()
	}
	if a.broken {
		panic(http.ErrAbortHandler)
	}
}

func gzipText(text string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	io.WriteString(w, text)
	w.Close()
	return b.String()
}

const ruled = `
routes:
  - name: change
    path: /**
    kind: mutation
    outcomes:
      - {status: 200, at: 'xml:/Error/Code', is: Denied, says: failed, why: denied inside}
      - {status: 200, at: 'xml:/Error', says: unknown, why: an error inside}
      - {status: 403, at: 'header:X-Remaining', is: '0', says: not-begun, why: a rate limit}
      - {status: 423, at: 'json:/ID', is: '{json:/ID}', says: done}
`

func TestARuleReadsTheAnswerAndTheCallerGetsItWhole(t *testing.T) {
	t.Parallel()
	const inside, unread = "an error inside", "the response may contain an error, and could not be read"
	for name, tc := range map[string]struct {
		reply
		state  effect.State
		reason string
	}{
		"empty":              {reply{status: 200}, effect.Succeeded, ""},
		"a result":           {reply{status: 200, body: "<Result><Error/></Result>", chunked: true}, effect.Succeeded, ""},
		"an error":           {reply{status: 200, body: `<?xml version="1.0"?><Error xmlns="s3"><Code>Internal</Code></Error>`}, effect.Unknown, inside},
		"after spaces":       {reply{status: 200, body: "  \n <Error><Code>Denied</Code></Error>", chunked: true}, effect.Failed, "denied inside"},
		"compressed":         {reply{status: 200, body: gzipText("<Error/>"), header: []string{"Content-Encoding", "gzip"}}, effect.Unknown, inside},
		"compressed result":  {reply{status: 200, body: gzipText("<Result/>"), header: []string{"Content-Encoding", "gzip"}}, effect.Succeeded, ""},
		"another encoding":   {reply{status: 200, body: "?", header: []string{"Content-Encoding", "br"}}, effect.Unknown, unread},
		"broken off":         {reply{status: 200, body: "   ", broken: true}, effect.Unknown, unread},
		"a header":           {reply{status: 403, header: []string{"X-Remaining", "0"}}, effect.Failed, "turned away by the provider before it began: a rate limit"},
		"another value":      {reply{status: 403, header: []string{"X-Remaining", "7"}}, effect.Failed, "refused by the provider"},
		"the request's own":  {reply{status: 423, body: `{"ID":"a"}`, chunked: true}, effect.Succeeded, ""},
		"that of another":    {reply{status: 423, body: `{"ID":"b"}`}, effect.Failed, "refused by the provider"},
		"an unreadable page": {reply{status: 423, body: "<html>"}, effect.Failed, "refused by the provider"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t, startRecorder(t, tc.ServeHTTP).addr, optionsFromConfig(t, ruled))
			resp, err := b.client.Post(b.proxyURL("/a"), "application/json", strings.NewReader(`{"ID":"a"}`))
			require.NoError(t, err)
			defer resp.Body.Close()
			text, err := io.ReadAll(resp.Body)
			require.Equal(t, tc.broken, err != nil, err)
			require.Equal(t, []any{tc.status, tc.body}, []any{resp.StatusCode, string(text)})
			e := b.awaitOutcome()
			require.Equal(t, []any{tc.state, tc.reason}, []any{e.State, e.Reason})
		})
	}
}

func TestARefusalHasTheFormOfItsProvider(t *testing.T) {
	t.Parallel()
	b := setup(t, startRecorder(t, nil).addr, options{form: errorform.Kubernetes})
	b.publishHold(func(t *ownership.Term) { t.State = ownership.Lost })
	resp, text := b.sendRequest("DELETE", "/api/v1/namespaces/x", "", "Accept", "application/json")
	require.Equal(t, []any{412, "application/json", "lost"}, []any{resp.StatusCode, resp.Header.Get("Content-Type"), resp.Header.Get("Forgeyard-Refusal")})
	require.Contains(t, text, `"kind":"Status","message":"forgeyard: lost: ownership of acme/environment:prod`)
	resp, text = b.sendRequest("DELETE", "/api/v1/namespaces/x", "", "Accept", "*/*")
	b.requireRefusal(resp, text, "lost")
}
