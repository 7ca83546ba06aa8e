package signin_test

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"golang.org/x/oauth2"

	"github.com/forgeyard/concurrency/authority/internal/dashboard/signin"
)

const (
	address     = "admin@example.com"
	accessToken = "secret-access-token"
)

type object = map[string]any

// scenario is one sign-in at a mock provider.
type scenario struct {
	cfg      signin.OIDCConfig
	idToken  object // changes to the token of a member of sre with a verified address; nil removes a claim
	userInfo object // nil: the provider has no such endpoint. Empty: it fails
	scheme   string // of UserInfo; default: https
	callback string // start of the query with which the browser returns
	next     string
}

type outcome struct {
	cfg      signin.OIDCConfig
	response *httptest.ResponseRecorder
	next     string
	err      error
	log      *observer.ObservedLogs
}

// startProvider takes the query of the authorization request as the code.
func (s scenario) startProvider(t *testing.T) *httptest.Server {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	mux := http.NewServeMux()
	mux.Handle("/keys", &oidctest.Server{PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "k", Algorithm: oidc.ES256}}})
	mux.HandleFunc("/.well-known/openid-configuration", s.serveDiscovery)
	mux.HandleFunc("/userinfo", s.serveUserInfo)
	mux.HandleFunc("/token", func(w http.ResponseWriter, r *http.Request) {
		asked, err := url.ParseQuery(r.FormValue("code"))
		if err != nil || oauth2.S256ChallengeFromVerifier(r.FormValue("code_verifier")) != asked.Get("code_challenge") {
			http.Error(w, "invalid_grant", http.StatusBadRequest)
			return
		}
		claims := object{
			"iss": "https://" + r.Host, "aud": "forgeyard", "sub": "7", "exp": 2e9 + 60, "nonce": asked.Get("nonce"),
			"email": address, "email_verified": true, "groups": []string{"all", "sre"},
		}
		maps.Copy(claims, s.idToken)
		maps.DeleteFunc(claims, func(_ string, v any) bool { return v == nil })
		text, _ := json.Marshal(claims) // plain values
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(object{"access_token": accessToken, "id_token": oidctest.SignIDToken(key, "k", oidc.ES256, string(text))})
	})
	return httptest.NewTestServer(t, mux)
}

func (s scenario) serveDiscovery(w http.ResponseWriter, r *http.Request) {
	at := "https://" + r.Host
	document := object{
		"issuer": at, "authorization_endpoint": at + "/auth", "token_endpoint": at + "/token", "jwks_uri": at + "/keys",
		"id_token_signing_alg_values_supported": []string{oidc.ES256},
	}
	if s.userInfo != nil {
		document["userinfo_endpoint"] = cmp.Or(s.scheme, "https") + "://" + r.Host + "/userinfo"
	}
	json.NewEncoder(w).Encode(document)
}

func (s scenario) serveUserInfo(w http.ResponseWriter, r *http.Request) {
	if got := r.Header.Get("Authorization"); got != "Bearer "+accessToken || len(s.userInfo) == 0 {
		http.Error(w, "invalid: "+got, http.StatusUnauthorized)
		return
	}
	json.NewEncoder(w).Encode(s.userInfo)
}

func (b bench) signIn(t *testing.T, s scenario) outcome {
	provider, cfg := s.startProvider(t), s.cfg
	cfg.Issuer = "https://id.example.com"
	cfg.Client = provider.Client()
	cfg.ClientID = "forgeyard"
	cfg.NameClaim, cfg.GroupsClaim = cmp.Or(cfg.NameClaim, "email"), cmp.Or(cfg.GroupsClaim, "groups")
	core, log := observer.New(zap.InfoLevel)
	flow, begun := signin.NewOIDC(cfg, b.Sessions, zap.New(core)), httptest.NewRecorder()
	to, err := flow.Begin(begun, httptest.NewRequest(http.MethodGet, "/", nil), s.next)
	require.NoError(t, err)
	at, err := url.Parse(to)
	require.NoError(t, err)
	o := outcome{cfg: cfg, response: httptest.NewRecorder(), log: log}
	query := url.Values{"code": {at.RawQuery}, "state": {at.Query().Get("state")}}
	_, o.next, o.err = flow.Finish(o.response, next(begun, "/?"+s.callback+query.Encode()))
	return o
}
