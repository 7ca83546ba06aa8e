package dashboard_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"encoding/pem"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/oauth2"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

const (
	clientID     = "forgeyard"
	clientSecret = "secret-of-the-authority"
	email        = "oncall-3@example.com"
)

// identityProvider is an OpenID Connect provider at which one user of the group sre is signed in.
type identityProvider struct {
	*httptest.Server
	key      *ecdsa.PrivateKey
	callback string       // the registered redirect address
	user     atomic.Value // the claims of the user, as a map[string]any
	codes    sync.Map     // the query of the authorization request, by the code that answered it
}

func startIdentityProvider(t testing.TB, callback string) *identityProvider {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	p := &identityProvider{key: key, callback: callback}
	p.user.Store(map[string]any{"sub": "3", "email": email, "email_verified": true})
	discovery := &oidctest.Server{
		PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "k", Algorithm: oidc.ES256}},
		Algorithms: []string{oidc.ES256},
	}
	mux := http.NewServeMux()
	mux.Handle("/", discovery)
	mux.HandleFunc("/auth", p.serveAuthorize)
	mux.HandleFunc("/token", p.serveToken)
	p.Server = httptest.NewUnstartedServer(mux)
	discovery.SetIssuer("https://" + p.Listener.Addr().String())
	p.StartTLS()
	t.Cleanup(p.Close)
	return p
}

func (p *identityProvider) serveAuthorize(w http.ResponseWriter, r *http.Request) {
	q, code := r.URL.Query(), rand.Text()
	if q.Get("client_id") != clientID || q.Get("redirect_uri") != p.callback || q.Get("scope") != "openid email profile" {
		http.Error(w, "not registered: "+r.URL.RawQuery, http.StatusBadRequest)
		return
	}
	p.codes.Store(code, q)
	http.Redirect(w, r, p.callback+"?"+url.Values{"code": {code}, "state": {q.Get("state")}}.Encode(), http.StatusFound)
}

func (p *identityProvider) serveToken(w http.ResponseWriter, r *http.Request) {
	id, secret, _ := r.BasicAuth()
	stored, _ := p.codes.LoadAndDelete(r.FormValue("code"))
	asked, ok := stored.(url.Values)
	isClient := id == clientID && secret == clientSecret
	challenge := oauth2.S256ChallengeFromVerifier(r.FormValue("code_verifier"))
	if !ok || !isClient || challenge != asked.Get("code_challenge") {
		http.Error(w, "invalid_grant", http.StatusBadRequest)
		return
	}
	all := map[string]any{"iss": p.URL, "aud": clientID, "exp": time.Now().Add(time.Hour).Unix(), "nonce": asked.Get("nonce"), "groups": []string{"everybody", "sre"}}
	maps.Copy(all, p.user.Load().(map[string]any))
	claims, _ := json.Marshal(all) // plain values
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(map[string]string{"access_token": "unused", "id_token": oidctest.SignIDToken(p.key, "k", oidc.ES256, string(claims))})
}

// useIdentityProvider starts a provider, and gives the authority further settings for it.
func (s *stack) useIdentityProvider(more map[string]any) *identityProvider {
	base := "https://" + s.Authority.OperatorAPI
	p := startIdentityProvider(s.t, base+"/sign-in/callback")
	ca := filepath.Join(s.Dir, "provider.pem")
	require.NoError(s.t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: p.Certificate().Raw}), 0o600))
	settings := map[string]any{"issuer": p.URL, "ca": ca}
	maps.Copy(settings, more)
	s.configureSignIn(base, settings, "sre")
	return p
}

// configureSignIn configures the authority as docs/operate/single-sign-on.md says, and restarts it.
func (s *stack) configureSignIn(base string, settings map[string]any, groups ...string) {
	secret := filepath.Join(s.Dir, "oidc.secret")
	require.NoError(s.t, os.WriteFile(secret, []byte(clientSecret+"\n"), 0o600))
	settings["client_id"], settings["client_secret_file"] = clientID, secret
	var members []any
	for _, name := range groups {
		members = append(members, map[string]any{"name": name, "grants": []any{
			map[string]any{"roles": []string{"concurrency.read", "concurrency.force_release"}, "tenants": []string{"*"}},
		}})
	}
	known := operatorConfig(s.adminToken())
	known["groups"] = members
	require.NoError(s.t, s.Authority.Reconfigure("people", known))
	require.NoError(s.t, s.Authority.Reconfigure("dashboard", map[string]any{"url": base, "oidc": settings}))
	s.Authority.Kill()
	require.NoError(s.t, s.Authority.Restart(s.t.Context()))
}

// visitorOf returns a visitor who trusts the provider's certificate.
func (s *stack) visitorOf(p *identityProvider) visitor {
	v := s.newVisitor()
	v.HTTP.Transport.(*http.Transport).TLSClientConfig.RootCAs.AddCert(p.Certificate())
	return v
}

func TestAnUnverifiedAddressMakesNoSecondOperator(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{Policy: policyOf(map[string]any{"match": prod, "force_release_people": 2})})
	provider := s.useIdentityProvider(nil)
	s.acquireScopes(s.startNode("node-a", "", steadySession()), "deployment:web-6", prod)
	forceRelease := func(subject, address string) {
		provider.user.Store(map[string]any{"sub": subject, "email": address})
		v := s.visitorOf(provider)
		v.press(v.click(v.open("/force-release?s="+prod), "Sign in with your account"), "End web-6", "reason", "it hangs", "holder", "web-6")
	}
	forceRelease("3", email)
	forceRelease("3", "admin@example.com")
	require.Contains(t, s.mustRun("leases"), " live ")

	forceRelease("4", email)
	audit := s.mustRun("audit", prod)
	require.Regexp(t, `person:sub:4.*requested by person:sub:3`, audit)
	require.NotContains(t, audit, "@example.com")
}

func TestTrustEmailAndANestedGroupsClaimTakeEffect(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	provider := s.useIdentityProvider(map[string]any{"trust_email": true, "groups_claim": "realm_access.roles"})
	provider.user.Store(map[string]any{"sub": "3", "email": email, "groups": nil, "realm_access": map[string]any{"roles": []string{"sre"}}})
	v := s.visitorOf(provider)
	require.Contains(t, v.click(v.open("/legend"), "Sign in with your account").Text(), "You are "+email)
}

func TestAPersonSignsInAtAnIdentityProviderAndDecidesUnderThatName(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	provider := s.useIdentityProvider(nil)
	s.acquireScopes(s.startNode("node-a", "", steadySession()), "deployment:web-6", prod)
	v := s.visitorOf(provider)

	form := v.click(v.open("/force-release?s="+prod), "Sign in with your account")
	require.Equal(t, "/force-release", form.URL.Path, form.Text())
	v.press(form, "End web-6", "reason", "it hangs", "holder", "web-6")
	require.Contains(t, s.mustRun("audit", "--action", "force-released"), "person:"+email)

	require.NoError(t, s.Authority.Reconfigure("people", operatorConfig(s.adminToken())))
	assert.Equal(t, "/sign-in", v.waitForText("/", "Sign in with your account").URL.Path, "the group is gone")
	assert.Contains(t, v.click(v.open("/"), "Sign in with your account").Text(), email+" has no role here")

	provider.Close()
	require.NoError(t, v.SignIn(t.Context(), tokenOf("oncall-1")), "a token needs no provider")
}
