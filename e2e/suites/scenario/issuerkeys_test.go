package scenario_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// tokenIssuer publishes one key at a time.
type tokenIssuer struct {
	*httptest.Server
	published atomic.Pointer[jose.JSONWebKey]
}

func serveTokenIssuer(t *testing.T) *tokenIssuer {
	i := &tokenIssuer{}
	i.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/keys" {
			json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{i.published.Load().Public()}})
			return
		}
		fmt.Fprintf(w, `{"issuer": "https://%s", "jwks_uri": "https://%[1]s/keys"}`, r.Host)
	}))
	t.Cleanup(i.Close)
	return i
}

// newKeyAndToken returns a key that is not published yet, and a token with its signature.
func (i *tokenIssuer) newKeyAndToken(t *testing.T) (*jose.JSONWebKey, string) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	key := &jose.JSONWebKey{Key: private, KeyID: rand.Text(), Use: "sig"}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, nil)
	require.NoError(t, err)
	claims := jwt.Claims{Issuer: i.URL, Subject: "deployer", Audience: jwt.Audience{"forgeyard"}, Expiry: jwt.NewNumericDate(time.Now().Add(time.Hour))}
	token, err := jwt.Signed(signer).Claims(claims).Serialize()
	require.NoError(t, err)
	return key, token
}

// serveWithIssuer returns a pod whose authority admits it by the issuer's tokens, and the CA of that authority.
func serveWithIssuer(t *testing.T, issuer *tokenIssuer) (*pod, *identity.CA) {
	issuerCA := filepath.Join(t.TempDir(), "issuer.pem")
	require.NoError(t, identity.WriteRoots(issuerCA, [][]byte{issuer.Certificate().Raw}))
	b := startBenchWith(t, cluster.Serving{Policy: map[string]any{"version": 1}})
	keys := filepath.Dir(b.Authority.CA)
	require.NoError(t, b.Authority.Reconfigure("tls", map[string]any{
		"certificate": keys + "/server.pem", "key": keys + "/server-key.pem", "ca": keys + "/ca.pem", "node_ca_key": keys + "/ca-key.pem",
	}))
	require.NoError(t, b.Authority.Reconfigure("join", []any{map[string]any{
		"issuer": issuer.URL, "ca": issuerCA, "audience": "forgeyard", "claims": map[string]any{"sub": "deployer"},
		"tenants": []string{"acme"}, "nodes": []string{"deploy-*"},
	}}))
	b.whileStopped(func() {})
	ca, err := identity.LoadCA(keys, identity.DefaultTrustDomain)
	require.NoError(t, err)
	return b.newPod(t, "job.yaml", "deploy-1", writesAndWaits+"; "+putPlan), ca
}

// ageCertificate gives the stopped sidecar a certificate whose renewal is due.
func (p *pod) ageCertificate(ca *identity.CA) {
	key, csr, err := identity.NewNodeKey(p.name)
	require.NoError(p.t, err)
	node := identity.Node{Name: p.name, Tenants: []string{"acme"}, RenewsByToken: true}
	chain, err := ca.IssueNode(csr, node, time.Now().Add(-45*time.Minute), time.Hour)
	require.NoError(p.t, err)
	require.NoError(p.t, identity.WriteIdentity(filepath.Join(p.dir, "data/data/node.pem"), chain, key))
}

func TestJoin_ANewKeyOfTheIssuerEndsNoJob(t *testing.T) {
	t.Parallel()
	issuer := serveTokenIssuer(t)
	p, ca := serveWithIssuer(t, issuer)
	replaceToken := func(token string) {
		require.NoError(t, os.WriteFile(filepath.Join(p.Dir, "pods.token"), []byte(token), 0o600))
	}
	oldKey, oldToken := issuer.newKeyAndToken(t)
	issuer.published.Store(oldKey)
	replaceToken(oldToken)
	sidecar := p.startContainer("forgeyard-sidecar")
	p.waitUntilReady()
	require.NoError(t, sidecar.Signal(syscall.SIGTERM))
	p.requireSuccess(sidecar)
	p.ageCertificate(ca)
	newKey, newToken := issuer.newKeyAndToken(t)
	replaceToken(newToken)
	sidecar, job := p.startAtWork()
	p.waitForLog(sidecar, "node certificate not renewed")

	issuer.published.Store(newKey)

	p.waitForLog(sidecar, "node certificate renewed")
	p.waitUntilReady()
	p.writeFile("go-on", "")
	p.requireSuccess(job)
	require.Len(t, p.plans.Log(), 2)
	p.requireNothingBlocked()
}
