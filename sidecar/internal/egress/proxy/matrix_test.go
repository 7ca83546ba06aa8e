package proxy_test

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/profile"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

// setupWithReplies starts a proxy in front of a provider that gives these replies in turn, and then repeats
// the last one. No probe is due while the test lasts.
func setupWithReplies(t *testing.T, o options, replies ...reply) (b *bench, receipts *atomic.Int64) {
	t.Helper()
	receipts = new(atomic.Int64)
	up := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		replies[min(int(receipts.Add(1)), len(replies))-1].ServeHTTP(w, r)
	}))
	up.Config.Protocols = &http.Protocols{}
	up.Config.Protocols.SetHTTP1(true)
	up.Config.Protocols.SetUnencryptedHTTP2(true)
	up.Start()
	t.Cleanup(up.Close)
	return setup(t, up.Listener.Addr().String(), withProbeWindow(o, 24*time.Hour)), receipts
}

// useHTTP2 makes the client of a bench use HTTP/2.
func (b *bench) useHTTP2() {
	protocols := &http.Protocols{}
	protocols.SetUnencryptedHTTP2(true)
	b.client.Transport = &http.Transport{Protocols: protocols}
}

// countUnknownEffects returns how many effects would keep the scope closed.
func (b *bench) countUnknownEffects() int {
	b.t.Helper()
	require.NoError(b.t, b.journal.WaitSettled(b.t.Context(), "L1"))
	_, n := b.journal.Counts("L1")
	return n
}

func grpcStatus(code string) reply {
	return reply{status: 200, header: []string{"Content-Type", "application/grpc", "Grpc-Status", code}}
}

// What follows when a client retries a request whose outcome is unknown.
const (
	settles = "it is sent, and its success settles the first attempt"
	remains = "it is sent, and the first attempt stays unknown"
	stopped = "it is refused"
)

// typicalWrite is a common write of a profile, as its usual client sends it.
type typicalWrite struct {
	request, body string
	header        []string
	again         []string // what the client adds to its retry
	done, limit   reply
	failure       reply  // default 503
	retry         string // settles, remains or stopped
	advice        string // in the response to a lost request
}

func typicalWrites() map[string]typicalWrite {
	const repeat, probe = "send the same request again", "The sidecar now asks the provider"
	ok, busy := reply{status: 200, body: "{}"}, reply{status: 429, header: []string{"Retry-After", "1"}}
	return map[string]typicalWrite{
		"gcs": {
			request: "POST /upload/storage/v1/b/releases/o?uploadType=multipart&ifGenerationMatch=0", body: "data",
			header: []string{"X-Goog-Gcs-Idempotency-Token", "call-1"}, done: ok, limit: busy, retry: settles, advice: repeat,
		},
		"git": {
			request: "POST /shop.git/git-receive-pack", body: "commands and a pack", header: []string{"User-Agent", "git/2.39.5"},
			done: reply{status: 200, body: "000eunpack ok\n0017ok refs/heads/main\n0000"}, limit: busy, retry: remains, advice: "git ls-remote",
		},
		"github": {
			request: "POST /repos/acme/shop/issues/7/comments", body: `{"body":"deployed"}`, done: reply{status: 201, body: "{}"},
			limit: reply{status: 403, header: []string{"X-Ratelimit-Remaining", "0"}}, retry: remains, advice: "Note on comment",
		},
		"gitlab": {
			request: "PUT /api/v4/projects/acme%2Fshop/repository/files/VERSION", body: `{"last_commit_id":"abc"}`, header: []string{"Content-Type", "application/json"},
			done: ok, limit: busy, retry: remains, advice: "Note on write file",
		},
		"grpc": {
			request: "POST /acme.Deployer/Apply", body: "\x00\x00\x00\x00\x00", header: []string{"Content-Type", "application/grpc"},
			again: []string{"Grpc-Previous-Rpc-Attempts", "1"}, done: grpcStatus("0"), limit: busy, failure: grpcStatus("14"),
			retry: stopped, advice: "check the service before you retry",
		},
		"http": {request: "PUT /plans/prod", body: "plan", done: reply{status: 204}, limit: busy, retry: settles, advice: repeat},
		"kubernetes": {
			request: "POST /api/v1/namespaces/shop/configmaps", body: `{"metadata":{"name":"a"}}`, header: []string{"Accept", "application/json"},
			done: reply{status: 201, body: "{}"}, limit: busy, retry: remains, advice: probe,
		},
		"npm": {request: "PUT /shop", body: version, done: ok, limit: busy, retry: remains, advice: probe},
		"oci": {request: "PUT /v2/shop/blobs/uploads/1?digest=sha256:ab", body: "layer", done: reply{status: 201}, limit: busy, retry: settles, advice: repeat},
		"s3": {
			request: "DELETE /releases/1.0.tgz", header: []string{"Authorization", "AWS4-HMAC-SHA256 Signature=a", "Amz-Sdk-Invocation-Id", "call-1"},
			again: []string{"Authorization", "AWS4-HMAC-SHA256 Signature=b"}, done: reply{status: 204},
			limit: reply{status: 503, body: "<Error><Code>SlowDown</Code></Error>"}, retry: settles, advice: repeat,
		},
		"stripe": {
			request: "POST /v1/payouts", body: "amount=1", header: []string{"Idempotency-Key", "k", "Authorization", "Bearer sk_test"},
			done: ok, limit: busy, retry: settles, advice: repeat,
		},
		"terraform": {request: "POST /states/prod?ID=lock-1", body: `{"serial":2}`, done: ok, limit: busy, retry: settles, advice: repeat},
		"vault":     {request: "PUT /v1/secret/data/app", body: `{"options":{"cas":1}}`, done: ok, limit: busy, retry: remains, advice: probe},
	}
}

// startProxy returns a proxy whose provider first gives this reply, and then does what it is asked.
func (c typicalWrite) startProxy(t *testing.T, name string, first reply) (*bench, *atomic.Int64) {
	p, err := profile.Load(name)
	require.NoError(t, err)
	o := optionsFromProfile(t, name)
	o.form = p.Refusals
	b, receipts := setupWithReplies(t, o, first, c.done)
	if name == "grpc" {
		b.useHTTP2()
	}
	return b, receipts
}

func (c typicalWrite) sendRequest(b *bench, more ...string) (status int, refusal, text string) {
	method, path, _ := strings.Cut(c.request, " ")
	resp, text := b.sendRequest(method, path, c.body, slices.Concat(c.header, more)...)
	message, _ := url.PathUnescape(resp.Header.Get("Grpc-Message"))
	return resp.StatusCode, resp.Header.Get(proxy.HeaderRefusal), text + message
}

// checkRetry checks what follows an unknown outcome when the client tries again by itself.
func (c typicalWrite) checkRetry(t *testing.T, b *bench, receipts *atomic.Int64) {
	require.Equal(t, 1, b.countUnknownEffects())
	_, refusal, text := c.sendRequest(b, c.again...)
	want := map[string][]any{settles: {"", 2, 0}, remains: {"", 2, 1}, stopped: {"effect-unknown", 1, 1}}[c.retry]
	require.Equal(t, want, []any{refusal, int(receipts.Load()), b.countUnknownEffects()}, "%s: %s", c.retry, text)
}

// TestFC62_EachProfileLeavesUnknownOnlyWhatIsUnknown after a rate limit, a 5xx and a lost answer,
// each followed by the retry of the client.
//
// Promise: With each profile, an outcome is unknown only if the response does not show whether the request was applied.
// A retry gets the response that the service has stored, if it stores one.
// Limit: The retry of a request that is not idempotent settles nothing.
func TestFC62_EachProfileLeavesUnknownOnlyWhatIsUnknown(t *testing.T) {
	t.Parallel()
	for _, name := range profile.Names() {
		c, there := typicalWrites()[name]
		require.True(t, there, "profile %s has no row", name)
		t.Run(name+"/rate limit", func(t *testing.T) {
			t.Parallel()
			b, receipts := c.startProxy(t, name, c.limit)
			for _, want := range []reply{c.limit, c.done} {
				status, refusal, text := c.sendRequest(b, "Idempotency-Key", "k")
				require.Equal(t, []any{want.status, "", want.body}, []any{status, refusal, text})
			}
			require.Equal(t, []int{2, 0}, []int{int(receipts.Load()), b.countUnknownEffects()})
		})
		t.Run(name+"/5xx and retry", func(t *testing.T) {
			t.Parallel()
			failure := c.failure
			if failure.status == 0 {
				failure = reply{status: 503, body: "try again"}
			}
			b, receipts := c.startProxy(t, name, failure)
			status, refusal, text := c.sendRequest(b)
			require.Equal(t, []any{failure.status, "", failure.body}, []any{status, refusal, text})
			c.checkRetry(t, b, receipts)
		})
		t.Run(name+"/lost answer and retry", func(t *testing.T) {
			t.Parallel()
			b, receipts := c.startProxy(t, name, reply{})
			_, refusal, text := c.sendRequest(b)
			require.Equal(t, "outcome-unknown", refusal)
			require.Contains(t, text, c.advice)
			c.checkRetry(t, b, receipts)
		})
	}
}

func TestARefusedRepeatSaysHowToFindTheOutcome(t *testing.T) {
	t.Parallel()
	push := typicalWrites()["git"]
	b, _ := push.startProxy(t, "git", reply{status: 502})
	push.sendRequest(b, "Idempotency-Key", "k")
	_, refusal, text := push.sendRequest(b, "Idempotency-Key", "k")
	require.Equal(t, "effect-unknown", refusal)
	require.Contains(t, text, "git ls-remote")
}

// The redirect must lead back through the proxy, and must not leave the scope blocked.
func TestEachProfileKeepsARedirectedChangeOnItsRoute(t *testing.T) {
	t.Parallel()
	for _, name := range profile.Names() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := typicalWrites()[name]
			method, path, _ := strings.Cut(c.request, " ")
			b, receipts := c.startProxy(t, name, reply{status: http.StatusTemporaryRedirect, header: []string{"Location", path}})
			if name == "grpc" { // its clients follow no redirect
				status, refusal, _ := c.sendRequest(b)
				require.Equal(t, []any{http.StatusTemporaryRedirect, "", 1}, []any{status, refusal, int(receipts.Load())})
				return
			}
			b.client.CheckRedirect = nil
			resp, text := b.sendRequest(method, path, c.body, c.header...)
			require.Equal(t, []any{c.done.status, c.done.body, b.proxyURL(path)}, []any{resp.StatusCode, text, resp.Request.URL.String()})
			require.Equal(t, []int{2, 0}, []int{int(receipts.Load()), b.countUnknownEffects()})
			effects := b.journal.List(journal.Filter{})
			require.Len(t, effects, 2)
			require.Equal(t, effects[0].Operation, effects[1].Operation)
			require.ElementsMatch(t, []effect.State{effect.Failed, effect.Succeeded}, []effect.State{effects[0].State, effects[1].State})
		})
	}
}
