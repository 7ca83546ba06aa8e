package proxy_test

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/forward"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func parseURL(t testing.TB, text string) *url.URL {
	t.Helper()
	u, err := url.Parse(text)
	require.NoError(t, err)
	return u
}

// TestAddressesInAnswersLeadBackHere: whoever follows them stays behind the gate.
func TestAddressesInAnswersLeadBackHere(t *testing.T) {
	t.Parallel()
	elsewhere, err := scope.ParsePattern("other/environment:*")
	require.NoError(t, err)
	var up *recorder
	up = startRecorder(t, func(w http.ResponseWriter, r *http.Request) {
		at := strings.ReplaceAll(r.URL.Query().Get("at"), "UP", up.addr)
		w.Header().Set("Location", at)
		w.Header().Set("Link", "<"+at+`>; rel="next", <https://else.where/>; rel=">"`)
		w.WriteHeader(http.StatusCreated)
	})
	b := setup(t, up.addr, options{
		aliases: []*url.URL{parseURL(t, "https://Registry.example.com/hub")},
		more: []proxy.Provider{
			{Name: "uploads", URL: parseURL(t, "https://uploads.example.com")},
			{Name: "theirs", URL: parseURL(t, "https://theirs.example.com"), Scopes: scope.Patterns{elsewhere}},
		},
	})
	own, other := b.proxyURL(""), strings.TrimSuffix(b.proxyURL(""), "/p")+"/uploads"
	for at, want := range map[string]string{
		"http://UP/v2/x?_state=a%2Fb&c==#d": own + "/v2/x?_state=a%2Fb&c==#d",
		"http://UP":                         own,
		"HTTP://UP/x":                       own + "/x",
		"//UP/x":                            own + "/x",
		"/v2/x?y":                           b.proxyPath("/v2/x?y"),
		"https://registry.EXAMPLE.com.:443/hub/v2":    own + "/v2",
		"http://registry.example.com/hub?a":           own + "?a",
		"https://registry.example.com/hubs":           "https://registry.example.com/hubs",
		"https://uploads.example.com/assets{?name}":   other + "/assets{?name}",
		"https://theirs.example.com/x":                "https://theirs.example.com/x",
		"https://user@uploads.example.com/x":          "https://user@uploads.example.com/x",
		"https://uploads.example.com.evil.test/x":     "https://uploads.example.com.evil.test/x",
		"ftp://uploads.example.com/x":                 "ftp://uploads.example.com/x",
		"next?page=2":                                 "next?page=2",
		"https://uploads.example.com:8443/x":          "https://uploads.example.com:8443/x",
		"https://else.where/http://UP/is/not/a/start": "https://else.where/http://UP/is/not/a/start",
	} {
		want := strings.ReplaceAll(want, "UP", up.addr)
		for _, method := range []string{"GET", "POST"} {
			resp, _ := b.sendRequest(method, "/x?at="+url.QueryEscape(at), "")
			require.Equal(t, want, resp.Header.Get("Location"), "%s %s", method, at)
			require.Equal(t, "<"+want+`>; rel="next", <https://else.where/>; rel=">"`, resp.Header.Get("Link"))
		}
	}
}

// TestARedirectedReadKeepsItsCredentials: content is often in a store that
// refuses those of the provider; a client sends none to another host.
func TestARedirectedReadKeepsItsCredentials(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Location", "https://store.example.com/blob?X-Amz-Signature=1")
		w.WriteHeader(http.StatusTemporaryRedirect)
	})
	b := setup(t, up.addr, options{more: []proxy.Provider{{Name: "store", URL: parseURL(t, "https://store.example.com")}}})
	resp, _ := b.sendRequest("GET", "/blob", "")
	require.Equal(t, "https://store.example.com/blob?X-Amz-Signature=1", resp.Header.Get("Location"))
	resp, _ = b.sendRequest("PUT", "/blob", "")
	require.Contains(t, resp.Header.Get("Location"), b.addr, "a mutation goes on behind the gate")
}

// TestTheUploadAddressOfAReleaseLeadsBackHere is GitHub's: in the response's text.
func TestTheUploadAddressOfAReleaseLeadsBackHere(t *testing.T) {
	t.Parallel()
	const release = `{"id": 1.0, "html_url":"https://uploads.github.com/x", "upload_url": "https://uploads.github.com/repos/a/b/releases/1/assets{?name,label}"}`
	up := startRecorder(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Accept-Encoding") != "" {
			t.Error("an answer that must be read was asked for encoded")
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusCreated)
		io.WriteString(w, release)
	})
	o := optionsFromProfile(t, "github")
	o.more = []proxy.Provider{{Name: "uploads", URL: parseURL(t, "https://uploads.github.com")}}
	b := setup(t, up.addr, o)
	want := strings.Replace(release, `"upload_url": "https://uploads.github.com`, `"upload_url": "`+strings.TrimSuffix(b.proxyURL(""), "/p")+"/uploads", 1)
	for path, method := range map[string]string{"/repos/a/b/releases": "POST", "/repos/a/b/releases/latest": "GET"} {
		resp, text := b.sendRequest(method, path, `{"tag_name":"v1"}`, "Accept-Encoding", "gzip")
		require.Equal(t, want, text)
		require.EqualValues(t, len(want), resp.ContentLength)
	}
	_, text := b.sendRequest("GET", "/repos/a/b", "")
	require.Equal(t, release, text, "only where the profile names the member")
}

// TestAResumableUploadStaysBehindTheGate: the address of its session is Google's
// own, and comes with the response.
func TestAResumableUploadStaysBehindTheGate(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Query().Get("upload_id") == "":
			w.Header().Set("Location", "https://storage.googleapis.com/upload/storage/v1/b/shop/o?uploadType=resumable&upload_id=a%2Bb")
		case strings.HasSuffix(r.Header.Get("Content-Range"), "/*"):
			w.WriteHeader(http.StatusPermanentRedirect) // "resume incomplete"
		}
	})
	o := optionsFromProfile(t, "gcs")
	o.aliases = []*url.URL{parseURL(t, "https://storage.googleapis.com")}
	b := setup(t, up.addr, o)
	resp, _ := b.sendRequest("POST", "/upload/storage/v1/b/shop/o?uploadType=resumable", "{}")
	session, found := strings.CutPrefix(resp.Header.Get("Location"), b.proxyURL(""))
	require.True(t, found, resp.Header.Get("Location"))
	b.sendRequest("PUT", session, "one", "Content-Range", "bytes 0-2/*")
	b.sendRequest("PUT", session, "two", "Content-Range", "bytes 3-5/6")
	for _, query := range []string{"uploadType=resumable", "uploadType=resumable&upload_id=a%2Bb", "uploadType=resumable&upload_id=a%2Bb"} {
		got := <-up.got
		require.Equal(t, "/upload/storage/v1/b/shop/o?"+query, got.uri)
		require.Equal(t, "42", got.header.Get("Fencing-Token"))
	}
	for _, e := range b.journal.List(filterForAllEffects()) {
		require.Equal(t, effect.Succeeded, e.State, "%s: %s", e.Operation, e.Reason)
	}
}

// TestTrap20_AHoldsOwnAddressAnswersNoBrowser that was led there.
func TestTrap20_AHoldsOwnAddressAnswersNoBrowser(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{})
	address := b.listenOnHoldAddress()
	for header, code := range map[string]string{"Host: evil.example.com": "bad-request", "Host: " + address + "\r\nOrigin: https://evil.example.com": "route-denied"} {
		conn, err := net.Dial("tcp", address)
		require.NoError(t, err)
		fmt.Fprintf(conn, "POST /x HTTP/1.1\r\n%s\r\nContent-Length: 0\r\nConnection: close\r\n\r\n", header)
		text, err := io.ReadAll(conn)
		require.NoError(t, err)
		conn.Close()
		require.Contains(t, string(text), "Forgeyard-Refusal: "+code)
	}
	up.requireNoRequest(t)
}

// startRegistry starts an image registry that logs its writes. If absolute is set, its Location headers have a host.
func startRegistry(t testing.TB, absolute bool) *upstreamLog {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	u := &upstreamLog{addr: l.Addr().String()}
	inner := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		u.recordRequest(r)
		if absolute {
			w = absoluteLocationWriter{w, "http://" + r.Host}
		}
		inner.ServeHTTP(w, r)
	})}
	go srv.Serve(l)
	t.Cleanup(func() { srv.Close() })
	return u
}

type absoluteLocationWriter struct {
	http.ResponseWriter
	own string
}

func (a absoluteLocationWriter) WriteHeader(status int) {
	if at := a.Header().Get("Location"); at != "" {
		a.Header().Set("Location", a.own+at)
	}
	a.ResponseWriter.WriteHeader(status)
}

// upstreamLog counts the requests that change something.
type upstreamLog struct {
	addr string

	mu                  sync.Mutex
	mutations, unfenced []string
}

func (u *upstreamLog) recordRequest(r *http.Request) {
	if r.Method == "GET" || r.Method == "HEAD" {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	line := r.Method + " " + r.URL.Path
	u.mutations = append(u.mutations, line)
	if r.Header.Get("Fencing-Token") != "42" {
		u.unfenced = append(u.unfenced, line)
	}
}

// pathPrefixTransport adds the path of the base URL to the requests of a client that has no setting for it.
type pathPrefixTransport struct {
	path string
	to   http.RoundTripper
}

func (b pathPrefixTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if !strings.HasPrefix(r.URL.Path, "/h/") {
		r = r.Clone(r.Context())
		r.URL.Path = b.path + r.URL.Path
	}
	return b.to.RoundTrip(r)
}

// TestAnImagePushStaysBehindTheGate: a registry answers each step with the
// address of the next one. Its own client pushes through the base URL, and to the
// address that the hold has for clients that know no base URL.
//
// Promise: A client that follows an address in a response stays behind the sidecar.
// Limit: An address that the client constructs itself, or finds in a part of the response that no route names, bypasses
// the sidecar.
func TestAnImagePushStaysBehindTheGate(t *testing.T) {
	t.Parallel()
	for _, absolute := range []bool{false, true} {
		for _, own := range []bool{false, true} {
			t.Run(fmt.Sprintf("absolute=%t own=%t", absolute, own), func(t *testing.T) {
				t.Parallel()
				up := startRegistry(t, absolute)
				b := setup(t, up.addr, optionsFromProfile(t, "oci"))
				direct := &http.Transport{} // connections of the default one end with any test server
				t.Cleanup(direct.CloseIdleConnections)
				address, transport := b.addr, http.RoundTripper(pathPrefixTransport{b.proxyPath(""), direct})
				if own {
					address, transport = b.listenOnHoldAddress(), direct
				}
				ref, err := name.ParseReference(address+"/acme/shop:1", name.Insecure)
				require.NoError(t, err)
				image, err := random.Image(1<<10, 3)
				require.NoError(t, err)
				require.NoError(t, remote.Write(ref, image, remote.WithTransport(transport), remote.WithContext(t.Context())))
				up.mu.Lock()
				defer up.mu.Unlock()
				require.Empty(t, up.unfenced, "these went around the gate")
				require.Len(t, up.mutations, 4*3+1, "each of four blobs is begun, sent and finished; then the manifest")
				succeeded := 0
				for _, e := range b.journal.List(filterForAllEffects()) {
					require.Equal(t, effect.Succeeded, e.State, "%s: %s", e.Operation, e.Reason)
					succeeded++
				}
				require.Equal(t, len(up.mutations), succeeded)
				b.publishHold(func(x *ownership.Term) { x.State, x.Reason = ownership.Lost, ownership.Expired })
				require.ErrorContains(t, remote.Write(ref.Context().Tag("2"), image, remote.WithTransport(transport)), "412")
				require.Len(t, up.mutations, 4*3+1)
			})
		}
	}
}

// listenOnHoldAddress returns a dedicated address on which the hold reaches the provider.
func (b *bench) listenOnHoldAddress() string { return b.listenForHold(false) }

// listenForHold is listenOnHoldAddress, on a unix socket if socket is set.
func (b *bench) listenForHold(socket bool) string {
	b.t.Helper()
	b.publishHold(func(x *ownership.Term) { x.UID = uint32(os.Getuid()) })
	f, err := forward.New(forward.Config{
		Deliveries: b.deliveries,
		Node:       "n1",
		Providers:  []forward.Provider{{Name: "p", Take: b.proxy.ConnHandler("p"), Socket: socket}},
		Gate:       b.gate,
		Journal:    b.journal,
		Clock:      clock.System(),
		Log:        zap.NewNop(),
		Registerer: prometheus.NewRegistry(),
		TTL:        15 * time.Second,
		Dir:        b.t.TempDir(),
	})
	require.NoError(b.t, err)
	go f.Serve(b.t.Context())
	address := f.Addresses(b.hold.Term.Key)["p"]
	require.NotEmpty(b.t, address)
	return address
}
