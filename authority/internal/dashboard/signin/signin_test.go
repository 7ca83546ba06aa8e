package signin_test

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/signin"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
)

const token = "a-token-of-the-team"

type bench struct {
	*signin.Sessions
	users *access.Users
	clock *clocktest.Manual
}

func setup(t *testing.T) bench {
	sum := access.Hash(token)
	read := access.Grant{Roles: []access.Role{access.Read}, Tenants: []string{"acme"}}
	users, err := access.NewUsers(nil)
	require.NoError(t, err)
	require.NoError(t, users.Replace(access.Directory{
		Tokens: []access.Token{{Name: "oncall-1", SHA256: hex.EncodeToString(sum[:]), Roles: read.Roles, Tenants: read.Tenants}},
		Groups: []access.Member{{Name: "sre", Grants: []access.Grant{read}}},
	}))
	b := bench{users: users, clock: clocktest.New(time.Unix(2e9, 0))}
	b.Sessions, err = signin.New(users, []byte("the receipt key"), b.clock)
	require.NoError(t, err)
	return b
}

// next is the request that a browser sends after this response.
func next(w *httptest.ResponseRecorder, target string) *http.Request {
	r := httptest.NewRequest(http.MethodGet, target, nil)
	for _, c := range w.Result().Cookies() {
		r.AddCookie(c)
	}
	return r
}

func (b bench) signedIn(t *testing.T) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	_, err := b.BeginWithToken(w, token, true)
	require.NoError(t, err)
	s, ok := b.Of(next(w, "/"))
	require.True(t, ok)
	require.Equal(t, "oncall-1", s.Person.Name)
	return w
}

func TestTheCookieHidesItsToken(t *testing.T) {
	b := setup(t)
	w := b.signedIn(t)
	c := w.Result().Cookies()[0]
	require.True(t, c.HttpOnly && c.Secure && c.SameSite == http.SameSiteLaxMode)
	sealed, err := base64.RawURLEncoding.DecodeString(c.Value)
	require.NoError(t, err)
	require.False(t, json.Valid(sealed))
	require.NotContains(t, string(sealed), token)

	other, err := signin.New(b.users, []byte("the key of another authority"), b.clock)
	require.NoError(t, err)
	_, ok := other.Of(next(w, "/"))
	require.False(t, ok)
}

func TestASessionEndsWithItsToken(t *testing.T) {
	b := setup(t)
	w := b.signedIn(t)
	require.NoError(t, b.users.Replace(access.Directory{}))
	_, ok := b.Of(next(w, "/"))
	require.False(t, ok)
}

func TestASessionExpires(t *testing.T) {
	b := setup(t)
	w := b.signedIn(t)
	b.clock.Advance(signin.Lifetime)
	_, ok := b.Of(next(w, "/"))
	require.False(t, ok)
}

// provider issues an ID token with the claims of a case, to the client that proves its PKCE verifier.
type provider struct {
	*httptest.Server
	key    *rsa.PrivateKey
	asked  url.Values
	claims map[string]any
}

func newProvider(t *testing.T) *provider {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	p, discovery := &provider{key: key}, &oidctest.Server{PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "k", Algorithm: oidc.RS256}}}
	mux := http.NewServeMux()
	mux.Handle("/", discovery)
	mux.HandleFunc("/token", p.token)
	p.Server = httptest.NewTLSServer(mux)
	t.Cleanup(p.Close)
	discovery.SetIssuer(p.URL)
	return p
}

func (p *provider) token(w http.ResponseWriter, r *http.Request) {
	proof := sha256.Sum256([]byte(r.FormValue("code_verifier")))
	if base64.RawURLEncoding.EncodeToString(proof[:]) != p.asked.Get("code_challenge") {
		http.Error(w, "invalid_grant", http.StatusBadRequest)
		return
	}
	claims := map[string]any{"iss": p.URL, "aud": "forgeyard", "exp": 2e9 + 60, "nonce": p.asked.Get("nonce"), "email": "oncall@example.com", "groups": []string{"all", "sre"}}
	maps.Copy(claims, p.claims)
	text, _ := json.Marshal(claims) // plain values
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(map[string]string{"access_token": "unused", "id_token": oidctest.SignIDToken(p.key, "k", oidc.RS256, string(text))})
}

func TestOIDCSignsInOnlyWhomTheProviderVouchesForInThisAttempt(t *testing.T) {
	b, p := setup(t), newProvider(t)
	flow := signin.NewOIDC(signin.OIDCConfig{Issuer: p.URL, ClientID: "forgeyard", NameClaim: "email", GroupsClaim: "groups", Client: p.Client()}, b.Sessions)
	for _, c := range []struct {
		claims        map[string]any
		answer, fails string
	}{
		{},
		{claims: map[string]any{"groups": "sre", "email_verified": true}},
		{answer: "state=other&", fails: "not begun in this browser"},
		{answer: "error=access_denied&", fails: "access_denied"},
		{claims: map[string]any{"nonce": "other"}, fails: "another sign-in"},
		{claims: map[string]any{"aud": "other"}, fails: "audience"},
		{claims: map[string]any{"exp": 2e9 - 60}, fails: "expired"},
		{claims: map[string]any{"email_verified": false}, fails: "has not verified"},
		{claims: map[string]any{"email": nil}, fails: `no claim "email"`},
		{claims: map[string]any{"groups": []string{"all"}}, fails: "has no role here"},
	} {
		begun, finished := httptest.NewRecorder(), httptest.NewRecorder()
		to, err := flow.Begin(begun, httptest.NewRequest(http.MethodGet, "/", nil), "/leases")
		require.NoError(t, err)
		at, err := url.Parse(to)
		require.NoError(t, err)
		p.asked, p.claims = at.Query(), c.claims
		_, page, err := flow.Finish(finished, next(begun, "/?"+c.answer+"code=c&state="+p.asked.Get("state")))
		s, ok := b.Of(next(finished, "/"))
		require.Equal(t, c.fails == "", ok, c.fails)
		if c.fails != "" {
			require.ErrorContains(t, err, c.fails)
			continue
		}
		require.Equal(t, "/leases", page)
		require.Equal(t, "person:oncall@example.com", s.Person.Principal())
		require.NoError(t, s.Person.MayOn(access.Read, "acme/*"))
	}
}
