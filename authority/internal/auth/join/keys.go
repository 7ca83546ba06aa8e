package join

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/text/textfile"
	"github.com/forgeyard/concurrency/shared/transport/identity"
	"github.com/forgeyard/concurrency/shared/transport/lookup"
)

const (
	// fetchTimeout is below the time that a sidecar waits, so that it learns the reason. Lookups come on top.
	fetchTimeout = 8 * time.Second
	// minFetchGap keeps callers, who need no credential, from flooding the issuer.
	minFetchGap = 5 * time.Second
	// keysFreshFor bounds how long a key that the issuer has withdrawn is accepted.
	keysFreshFor = 10 * time.Minute
	// keysUsableFor is that bound while the issuer does not respond.
	keysUsableFor = 24 * time.Hour
	maxKeySetSize = 1 << 20
)

func readKeysFile(path string) ([]jose.JSONWebKey, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	keys, err := parseKeySet(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w; in Kubernetes, `kubectl get --raw /openid/v1/jwks` prints one", path, err)
	}
	return keys, nil
}

// parseKeySet returns the public signing keys of a JSON Web Key Set. It skips other keys, as RFC 7517
// demands of those that are not understood.
func parseKeySet(text []byte) ([]jose.JSONWebKey, error) {
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if json.Unmarshal(text, &set) != nil {
		return nil, errors.New("must be a JSON Web Key Set")
	}
	var keys []jose.JSONWebKey
	for _, raw := range set.Keys {
		var key jose.JSONWebKey
		if key.UnmarshalJSON(raw) == nil && key.IsPublic() && key.Use != "enc" {
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 {
		return nil, errors.New("must be a JSON Web Key Set with at least one public signing key")
	}
	return keys, nil
}

// issuerAddress says where keys are fetched from.
type issuerAddress struct{ url, caFile string }

// keyCache has the keys of one issuer. The key set of package oidc would call the issuer for every
// bad signature, and keep a withdrawn key until then.
type keyCache struct {
	issuer issuerAddress
	clock  clock.Clock
	log    *zap.Logger
	names  lookup.Cache // so that a join with a known key does not wait for a silent name server

	mu        sync.Mutex // held during a fetch, so that there is one at a time
	keys      []jose.JSONWebKey
	fetchedAt time.Duration // by the monotonic clock
	nextFetch time.Duration
	err       error // of the last fetch
}

// keysFor returns the keys, after a fetch if they are old or lack this key id. It fails if the
// issuer does not respond and the cached keys cannot decide.
func (c *keyCache) keysFor(ctx context.Context, id string) ([]jose.JSONWebKey, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.hasKey(id, keysFreshFor) && c.clock.Mono() >= c.nextFetch {
		c.refresh(ctx)
	}
	if c.err != nil && !c.hasKey(id, keysUsableFor) {
		return nil, c.err
	}
	return c.keys, nil
}

func (c *keyCache) hasKey(id string, maxAge time.Duration) bool {
	return c.clock.Mono()-c.fetchedAt < maxAge && slices.ContainsFunc(c.keys, func(k jose.JSONWebKey) bool { return id == "" || k.KeyID == id })
}

func (c *keyCache) refresh(ctx context.Context) {
	ctx, cancel := lookup.WithTimeout(context.WithoutCancel(ctx), fetchTimeout) // other callers wait for the result
	defer cancel()
	keys, err := c.issuer.fetchKeys(ctx, &c.names)
	c.err, c.nextFetch = err, c.clock.Mono()+minFetchGap
	if err != nil {
		c.log.Warn("the keys of an issuer cannot be fetched", zap.String("issuer", c.issuer.url), zap.Error(err))
		return
	}
	c.keys, c.fetchedAt = keys, c.clock.Mono()
}

// fetchKeys follows OpenID Connect Discovery 1.0.
func (a issuerAddress) fetchKeys(ctx context.Context, names *lookup.Cache) ([]jose.JSONWebKey, error) {
	transport := lookup.NewTransport(names)
	defer transport.CloseIdleConnections()
	if a.caFile != "" {
		pool, err := identity.LoadPool(a.caFile)
		if err != nil {
			return nil, err
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}
	}
	client := &http.Client{Transport: httpsOnly{transport}}
	provider, err := oidc.NewProvider(oidc.ClientContext(ctx, client), a.url)
	if err != nil {
		return nil, err
	}
	var discovered struct {
		KeysURL string `json:"jwks_uri"`
	}
	if err := provider.Claims(&discovered); err != nil {
		return nil, err
	}
	keys, err := getKeySet(ctx, client, discovered.KeysURL)
	if err != nil {
		return nil, fmt.Errorf("jwks_uri %q: %w", discovered.KeysURL, err)
	}
	return keys, nil
}

func getKeySet(ctx context.Context, client *http.Client, url string) ([]jose.JSONWebKey, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, errors.New(resp.Status)
	}
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxKeySetSize))
	if err != nil {
		return nil, err
	}
	return parseKeySet(text)
}

// httpsOnly rejects plain HTTP, also after a redirect: whoever can change the keys can join.
type httpsOnly struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t httpsOnly) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme != "https" {
		return nil, errors.New("must be an https address")
	}
	return t.next.RoundTrip(r)
}
