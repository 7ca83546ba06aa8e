package proxy_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/profile"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
	"github.com/forgeyard/concurrency/sidecar/journal"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// optionsFromProfile returns the options for a provider with a profile.
func optionsFromProfile(t testing.TB, name string) options {
	t.Helper()
	p, err := profile.Load(name)
	require.NoError(t, err)
	return options{routes: p.Routes, signed: p.Signed, limits: p.Limits.Status, rules: p.Outcomes}
}

// startDroppingProvider starts a provider that responds to each request with the next of answers. If that is
// empty, it reads the request and closes the connection without a response.
func startDroppingProvider(t testing.TB, answers ...string) (addr string, receipts *atomic.Int64, keys chan string) {
	t.Helper()
	receipts, keys = new(atomic.Int64), make(chan string, 64)
	up := startTCPProvider(t, func(_ int64, c *net.TCPConn) {
		defer c.Close()
		r, err := http.ReadRequest(bufio.NewReader(c))
		if err != nil {
			return
		}
		io.Copy(io.Discard, r.Body)
		n := int(receipts.Add(1))
		keys <- r.Header.Get("Idempotency-Key")
		if n <= len(answers) && answers[n-1] != "" {
			fmt.Fprintf(c, "HTTP/1.1 %s\r\nContent-Length: 0\r\nConnection: close\r\n\r\n", answers[n-1])
		}
	})
	return up.addr, receipts, keys
}

const updated = `{"metadata":{"name":"y","resourceVersion":"7"}}`

func TestAMissingPreconditionIsRefusedBeforeAnythingIsSent(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{routes: []route.Route{{
		Name:         "update",
		Path:         "/**",
		Kind:         route.Mutation,
		Precondition: route.Precondition{OneOf: []route.Location{{Of: route.OfJSON, Name: "/metadata/resourceVersion"}}, None: []string{"0"}},
	}}})
	const path = "/api/v1/namespaces/x/configmaps/y"
	for _, body := range []string{
		"", `{}`, `{"metadata":{"name":"y"}}`, `{"metadata":{"resourceVersion":""}}`, `{"metadata":{"resourceVersion":"0"}}`, "k8s\x00\n\x10protobuf", "metadata:\n  resourceVersion: \"7\"\n",
		`{"metadata":{"resourceVersion":"7","resourceVersion":""}}`, `{"metadata":{"resourceVersion":"7"}`,
	} {
		resp, text := b.sendRequest("PUT", path, body)
		b.requireRefusal(resp, text, "bad-request")
		require.Equal(t, http.StatusBadRequest, resp.StatusCode)
		require.Contains(t, text, `operation \"update\" must name the version that it changes, in json:/metadata/resourceVersion`, body)
	}
	up.requireNoRequest(t)
	resp, text := b.sendRequest("PUT", path, updated)
	require.Equal(t, http.StatusOK, resp.StatusCode, text)
	require.Equal(t, updated, (<-up.got).body, "looking at it changes nothing")
	big := `{"data":{"a":"` + strings.Repeat("x", 2<<20) + `"},` + updated[1:]
	resp, text = b.sendRequest("PUT", path, big)
	require.Equal(t, http.StatusOK, resp.StatusCode, text)
	require.Len(t, (<-up.got).body, len(big), "also when it was spooled to a file")
}

func TestWithoutItsPreconditionAnOperationIsLessSafe(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, optionsFromProfile(t, "kubernetes"))
	for body, want := range map[string]effect.Safety{`{"preconditions":{"uid":"u"}}`: effect.Idempotent, `{}`: effect.InspectBeforeRetry, "": effect.InspectBeforeRetry} {
		resp, text := b.sendRequest("DELETE", "/api/v1/namespaces/x/pods/"+fmt.Sprint(len(body)), body)
		require.Equal(t, http.StatusOK, resp.StatusCode, text)
		e, ok := b.journal.Get(resp.Header.Get(proxy.HeaderEffect))
		require.True(t, ok)
		require.Equal(t, want, e.Safety, body)
	}
}

// TestFC69_ARepeatCarriesTheSameToken: the provider must recognise it.
func TestFC69_ARepeatCarriesTheSameToken(t *testing.T) {
	t.Parallel()
	addr, receipts, keys := startDroppingProvider(t, "", "", "200 OK")
	b := setup(t, addr, optionsFromProfile(t, "stripe"))
	charge := func() (*http.Response, string) {
		return b.sendRequest("POST", "/v1/charges", "amount=1", "Amz-Sdk-Invocation-Id", "call-1")
	}
	for range 2 {
		resp, text := charge()
		b.requireRefusal(resp, text, "outcome-unknown")
	}
	resp, _ := charge()
	require.Equal(t, http.StatusOK, resp.StatusCode)
	id := resp.Header.Get(proxy.HeaderEffect)
	for range 3 {
		require.Equal(t, effect.Token(id, 255), <-keys)
	}
	e, _ := b.journal.Get(id)
	require.Equal(t, effect.Succeeded, e.State)
	require.Equal(t, 2, e.Repeats)
	resp, text := charge()
	b.requireRefusal(resp, text, "effect-done")
	require.EqualValues(t, 3, receipts.Load(), "what was done is not sent again")
	require.Len(t, b.journal.List(filterForAllEffects()), 1, "all attempts are one effect")
}

// TestFC69_PastTheKeysLifetimeNothingIsRepeated: the provider would do it again.
func TestFC69_PastTheKeysLifetimeNothingIsRepeated(t *testing.T) {
	t.Parallel()
	addr, receipts, _ := startDroppingProvider(t)
	b := setup(t, addr, optionsFromProfile(t, "stripe"))
	charge := func() (*http.Response, string) {
		return b.sendRequest("POST", "/v1/charges", "amount=1", "Idempotency-Key", "k")
	}
	resp, text := charge()
	b.requireRefusal(resp, text, "outcome-unknown")
	e := b.awaitOutcome()
	// The same effect as a restart would find it a day later.
	e.ID, e.StartedAt = ulid.Make().String(), e.StartedAt.Add(-22*time.Hour)
	require.NoError(t, b.journal.Begin(t.Context(), e))
	b.journal.Settle(e.ID, effect.Unknown, "no answer", 0)
	resp, text = charge()
	b.requireRefusal(resp, text, "effect-unknown")
	require.Contains(t, text, "the provider may have forgotten the token")
	require.EqualValues(t, 1, receipts.Load())
}

// TestTrap23_TheAttemptsOfAClientLibraryAreOneEffect: what is not safe to retry
// leaves once, however often the library tries.
//
// Proxy trap 23: Retries of client libraries. Client libraries retry by themselves, and each retry is a new request for
// the proxy. Attempts that belong together are recognised by Idempotency-Key, Amz-Sdk-Invocation-Id or
// X-Goog-Gcs-Idempotency-Token (read in the source), and are one effect. A library expects the provider's body, so the
// sidecar either sends its retry or refuses it. Only a request with an Idempotency-Key can get a successful response
// from the sidecar itself.
func TestTrap23_TheAttemptsOfAClientLibraryAreOneEffect(t *testing.T) {
	t.Parallel()
	for _, header := range []string{"Amz-Sdk-Invocation-Id", "x-goog-gcs-idempotency-token", "Idempotency-Key"} {
		t.Run(header, func(t *testing.T) {
			t.Parallel()
			addr, receipts, _ := startDroppingProvider(t)
			b := setup(t, addr, options{})
			resp, text := b.sendRequest("POST", "/tasks", "run", header, "call-1")
			b.requireRefusal(resp, text, "outcome-unknown")
			for range 3 {
				resp, text = b.sendRequest("POST", "/tasks", "run", header, "call-1")
				b.requireRefusal(resp, text, "effect-unknown")
			}
			require.EqualValues(t, 1, receipts.Load())
			resp, text = b.sendRequest("POST", "/tasks", "run", header, "call-2")
			b.requireRefusal(resp, text, "outcome-unknown")
			require.EqualValues(t, 2, receipts.Load(), "another call is another effect")
		})
	}
}

// TestFC62_ARefusedRepeatProvesNothing: with If-Match the first attempt may be
// the reason for the refusal of the second.
func TestFC62_ARefusedRepeatProvesNothing(t *testing.T) {
	t.Parallel()
	addr, receipts, _ := startDroppingProvider(t, "", "412 Precondition Failed", "200 OK")
	b := setup(t, addr, optionsFromProfile(t, "http"))
	put := func() (*http.Response, string) {
		return b.sendRequest("PUT", "/plans/prod", "plan", "If-Match", `"a"`, "Idempotency-Key", "k")
	}
	resp, text := put()
	b.requireRefusal(resp, text, "outcome-unknown")
	resp, _ = put()
	require.Equal(t, http.StatusPreconditionFailed, resp.StatusCode)
	require.Empty(t, resp.Header.Get(proxy.HeaderRefusal), "it is the provider's answer")
	e := b.awaitOutcome()
	require.Equal(t, effect.Unknown, e.State)
	require.Contains(t, e.Reason, "an earlier attempt may have been done")
	require.Equal(t, 1, strings.Count(e.Reason, "an earlier attempt"), e.Reason)
	open, unknown := b.journal.Counts("L1")
	require.Equal(t, []int{0, 1}, []int{open, unknown})
	require.EqualValues(t, 2, receipts.Load())
}

// TestI3_AnotherLeaseRepeatsNothing: what a former holder left is reconciled.
func TestI3_AnotherLeaseRepeatsNothing(t *testing.T) {
	t.Parallel()
	addr, receipts, _ := startDroppingProvider(t)
	b := setup(t, addr, optionsFromProfile(t, "http"))
	resp, text := b.sendRequest("PUT", "/plans/prod", "plan", "Idempotency-Key", "k")
	b.requireRefusal(resp, text, "outcome-unknown")
	b.hold.Term.Lease, b.hold.Term.Epoch = "L2", 43
	b.publishHold(func(*ownership.Term) {})
	resp, text = b.sendRequest("PUT", "/plans/prod", "plan", "Idempotency-Key", "k")
	b.requireRefusal(resp, text, "effect-unknown")
	require.Contains(t, text, "it began under lease L1")
	b.hold.Term.Lease = "L1"
	b.publishHold(func(t *ownership.Term) { t.Confirm = true })
	resp, text = b.sendRequest("PUT", "/plans/prod", "plan", "Idempotency-Key", "k")
	b.requireRefusal(resp, text, "effect-unknown")
	require.EqualValues(t, 1, receipts.Load())
}

// TestTrap27_NothingIsAddedToASignedRequest: what the signer did not sign makes
// the provider refuse the request.
//
// Proxy trap 27: Signed requests. A signature such as AWS SigV4 covers the host, the body and many headers, and S3
// refuses headers that were not signed. If the provider's profile recognises a request as signed, the proxy adds
// nothing to it, not even the fencing headers. Such a provider is protected by the gate, and by conditions that the
// caller signs. Host is always that of the provider, and no X-Forwarded-* is added.
func TestTrap27_NothingIsAddedToASignedRequest(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, optionsFromProfile(t, "s3"))
	signed := []string{"Authorization", "AWS4-HMAC-SHA256 Credential=a, SignedHeaders=host;x-amz-date, Signature=b", "X-Amz-Date", "20261217T100000Z", "User-Agent", "sdk"}
	resp, text := b.sendRequest("PUT", "/releases/1.0.tgz", "data", signed...)
	require.Equal(t, http.StatusOK, resp.StatusCode, text)
	got := (<-up.got).header
	require.Equal(t, http.Header{
		"Authorization": signed[1:2], "X-Amz-Date": signed[3:4], "User-Agent": {"sdk"}, "Content-Length": {"4"},
	}, got)
	resp, text = b.sendRequest("PUT", "/releases/1.0.tgz?X-Amz-Signature=b", "data")
	require.Equal(t, http.StatusOK, resp.StatusCode, text)
	require.Empty(t, (<-up.got).header.Get(proxy.HeaderToken))
	resp, text = b.sendRequest("PUT", "/releases/1.0.tgz", "data", "Authorization", "Bearer x")
	require.Equal(t, http.StatusOK, resp.StatusCode, text)
	require.Equal(t, "42", (<-up.got).header.Get(proxy.HeaderToken))
}

func TestAProviderGetsItsTokenWhereItLooksForIt(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{routes: []route.Route{{
		Name:   "run",
		Path:   "/**",
		Kind:   route.Mutation,
		Safety: effect.ProviderIdempotent,
		Token:  route.Token{Header: "X-Client-Token", MaxLength: 32, Lifetime: time.Hour},
	}}})
	resp, _ := b.sendRequest("POST", "/tasks", "run")
	require.Equal(t, effect.Token(resp.Header.Get(proxy.HeaderEffect), 32), (<-up.got).header.Get("X-Client-Token"))
	b.sendRequest("POST", "/tasks", "run", "X-Client-Token", "mine")
	require.Equal(t, "mine", (<-up.got).header.Get("X-Client-Token"), "the caller's own goes on unchanged")
	resp, _ = b.sendRequest("POST", "/tasks", "run", "X-Client-Token", "mine")
	require.Equal(t, "true", resp.Header.Get("Idempotent-Replayed"), "and is the effect's key")
	up.requireNoRequest(t)
	require.Len(t, b.journal.List(journal.Filter{State: effect.Succeeded}), 2)
}

// A request that was refused was not done, and leaves nothing to find out: neither
// by a rate limit, nor by a server that does not know the method.
func TestFC62_ARefusalIsAnOutcome(t *testing.T) {
	t.Parallel()
	for status, want := range map[int]effect.State{
		http.StatusTooManyRequests: effect.Failed, http.StatusNotImplemented: effect.Failed, http.StatusMethodNotAllowed: effect.Failed,
		http.StatusInternalServerError: effect.Unknown, http.StatusServiceUnavailable: effect.Unknown,
	} {
		up := startRecorder(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })
		b := setup(t, up.addr, optionsFromProfile(t, "http"))
		resp, _ := b.sendRequest("POST", "/v1/charges", "amount=1")
		require.Equal(t, status, resp.StatusCode, "the provider's answer passes")
		require.Equal(t, want, b.awaitOutcome().State, status)
	}
}

// TestTrap23_AThrottledCallIsDoneByTheNextAttempt: the stored refusal would keep
// a library busy until it gives up. A key of the caller's own keeps its response.
func TestTrap23_AThrottledCallIsDoneByTheNextAttempt(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		profile, header, first string
		second                 int
	}{
		{"http", "Amz-Sdk-Invocation-Id", "400 Bad Request", http.StatusOK},
		{"http", "Idempotency-Key", "400 Bad Request", http.StatusBadRequest},
		{"stripe", "Idempotency-Key", "429 Too Many Requests", http.StatusOK},
		{"http", "Idempotency-Key", "429 Too Many Requests", http.StatusOK},
	} {
		addr, receipts, _ := startDroppingProvider(t, tc.first, "200 OK")
		b := setup(t, addr, optionsFromProfile(t, tc.profile))
		b.sendRequest("POST", "/v1/tasks", "run", tc.header, "call-1")
		resp, text := b.sendRequest("POST", "/v1/tasks", "run", tc.header, "call-1")
		require.Equal(t, tc.second, resp.StatusCode, text)
		if tc.second == http.StatusOK {
			require.EqualValues(t, 2, receipts.Load())
		}
	}
}

// A signed request has no token that its signer did not put there, so nobody
// would recognise its repeat.
func TestFC69_ASignedRequestWithoutATokenIsNotRepeated(t *testing.T) {
	t.Parallel()
	addr, receipts, _ := startDroppingProvider(t)
	o := optionsFromProfile(t, "stripe")
	o.signed = optionsFromProfile(t, "s3").signed
	b := setup(t, addr, o)
	for _, tc := range []struct {
		header string
		code   string
	}{{"Amz-Sdk-Invocation-Id", "effect-unknown"}, {"Idempotency-Key", "outcome-unknown"}} {
		call := func() (*http.Response, string) {
			return b.sendRequest("POST", "/v1/charges", "amount=1", tc.header, "call-1", "Authorization", "AWS4-HMAC-SHA256 Signature=b")
		}
		resp, text := call()
		b.requireRefusal(resp, text, "outcome-unknown")
		resp, text = call()
		b.requireRefusal(resp, text, tc.code)
	}
	require.EqualValues(t, 3, receipts.Load())
}

// A push of an image is answered with 202 at nearly every step, and none of them
// leaves anything to find out.
func TestWhatTheProfileCallsDoneIsDone(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusAccepted) })
	b := setup(t, up.addr, optionsFromProfile(t, "oci"))
	for path, want := range map[string]effect.State{"/v2/shop/blobs/uploads/": effect.Succeeded, "/v2/shop/other": effect.Unknown} {
		resp, _ := b.sendRequest("POST", path, "")
		require.Equal(t, http.StatusAccepted, resp.StatusCode)
		e, _ := b.journal.Get(resp.Header.Get(proxy.HeaderEffect))
		require.Equal(t, want, e.State, path)
	}
}
