package transport_test

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/sites/transport"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/shared/transport/identity"
	"github.com/forgeyard/concurrency/shared/transport/lookup/lookuptest"
)

// eventually repeats a call, because a busy machine lets one time out.
func eventually(t *testing.T, check func(*assert.CollectT)) {
	t.Helper()
	require.EventuallyWithT(t, check, time.Minute, 10*time.Millisecond)
}

// serve returns a site east with key 1, whose certificate is trusted.
func serve(t *testing.T, h http.HandlerFunc) domain.Peer {
	t.Helper()
	s := httptest.NewUnstartedServer(h)
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	t.Cleanup(s.Close)
	east := domain.Peer{Name: "east", Address: s.URL, Credentials: link(t, 1).Credentials()}
	east.Trust = string(identity.EncodeCertificates([][]byte{s.Certificate().Raw}))
	return east
}

func card(by byte, c domain.Credentials, nonce string) string {
	claims := map[string]any{"name": "east", "keys": c.Keys, "trust": c.Trust, "nonce": nonce}
	text, _ := signAsEast(by, "site-card+jws", claims) // an empty one is refused
	return text
}

func TestAskSaysWhatIsWrongWithAResponse(t *testing.T) {
	t.Parallel()
	west, stranger := link(t, 2), link(t, 3)
	forged := seal(t, stranger, newMessage(stranger))
	for want, respond := range map[string]http.HandlerFunc{
		"HTTP status 307": func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, "/elsewhere", http.StatusTemporaryRedirect)
		},
		"HTTP status 404": http.NotFound,
		`it refuses: not\nnow`: func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, `{"refusal":"not\nnow"}`, http.StatusConflict)
		},
		"not a message of a site": func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>") },
		"no key that is stored":   func(w http.ResponseWriter, _ *http.Request) { w.Write(forged) },
		"longer than the limit": func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprint(w, strings.Repeat("x", transport.MaxMessage+1))
		},
	} {
		east := serve(t, respond)
		eventually(t, func(c *assert.CollectT) {
			_, err := west.Ask(t.Context(), east, newMessage(west))
			require.ErrorContains(c, err, want)
		})
	}
}

func TestAskGivesUpOnASiteThatIsSilent(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	west := link(t, 2)
	east := serve(t, func(http.ResponseWriter, *http.Request) { <-t.Context().Done() })
	_, err := west.Ask(t.Context(), east, newMessage(west))
	require.ErrorContains(t, err, "timeout")
}

func TestHelloTakesOnlyAFreshCardOfItsFirstKey(t *testing.T) {
	t.Parallel()
	west, keys := link(t, 2), link(t, 1, 3).Credentials()
	for want, sealed := range map[string]func(nonce string) string{
		"<nil>":                   func(nonce string) string { return card(1, keys, nonce) },
		"an earlier request":      func(string) string { return card(1, keys, "earlier") },
		"not the signed identity": func(nonce string) string { return card(3, keys, nonce) },
	} {
		east := serve(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, sealed(r.FormValue("nonce"))) })
		eventually(t, func(c *assert.CollectT) {
			_, err := west.Hello(t.Context(), east.Address)
			require.Contains(c, fmt.Sprint(err), want)
		})
	}
}

func TestANewCAIsBelievedOnlyIfAKnownKeySignsIt(t *testing.T) {
	t.Parallel()
	west := link(t, 2)
	for by, want := range map[byte]string{1: "HTTP status 418", 3: "site.ca_file"} {
		var published atomic.Value
		var asked atomic.Bool
		east := serve(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				asked.Store(true)
				w.WriteHeader(http.StatusTeapot)
				return
			}
			fmt.Fprint(w, card(by, published.Load().(domain.Credentials), r.FormValue("nonce")))
		})
		published.Store(domain.Credentials{Keys: link(t, by).Credentials().Keys, Trust: east.Trust})
		east.Trust = ""
		eventually(t, func(c *assert.CollectT) {
			_, err := west.Ask(t.Context(), east, newMessage(west))
			require.ErrorContains(c, err, want)
		})
		require.Equal(t, by == 1, asked.Load())
	}
}

func TestHello_OutlastsSlowLookups(t *testing.T) {
	exectest.SkipIfShort(t)
	west, keys := link(t, 2), link(t, 1).Credentials()
	east := serve(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, card(1, keys, r.FormValue("nonce"))) })
	address := strings.Replace(east.Address, "127.0.0.1", "east.example", 1)
	names := lookuptest.Start(t)
	sayHello := func(c *assert.CollectT) {
		_, err := west.Hello(t.Context(), address)
		require.NoError(c, err)
	}

	names.SetDelay(6 * time.Second) // longer than the whole call may take
	eventually(t, sayHello)
	names.Silence()
	eventually(t, sayHello)
}

func TestHello_PassesAFailingReplicaBehindOneName(t *testing.T) {
	west, keys := link(t, 2), link(t, 1).Credentials()
	failing := serve(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) })
	port := strings.TrimPrefix(failing.Address, "https://127.0.0.1")
	listener, err := net.Listen("tcp", "127.0.0.2"+port)
	require.NoError(t, err)
	sendCard := func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, card(1, keys, r.FormValue("nonce"))) }
	healthy := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(sendCard)}}
	healthy.StartTLS()
	t.Cleanup(healthy.Close)
	lookuptest.Start(t).SetAddresses("127.0.0.1", "127.0.0.2")

	eventually(t, func(c *assert.CollectT) {
		for range 3 { // the calls stay with the replica that works
			_, err := west.Hello(t.Context(), "https://east.example"+port)
			require.NoError(c, err)
		}
	})
}
