package join_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/forgeyard/concurrency/authority/internal/auth/join"
	"github.com/forgeyard/concurrency/authority/internal/auth/join/jointest"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// issuer publishes one key. It is down while it has none.
type issuer struct {
	rule    join.Rule
	key     atomic.Pointer[jointest.Key]
	fetches atomic.Int32
}

func serveIssuer(t *testing.T, keysScheme string) *issuer {
	t.Helper()
	i := &issuer{rule: podRule("")}
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		key := i.key.Load()
		if r.URL.Path != "/keys" {
			i.fetches.Add(1)
		}
		switch {
		case key == nil:
			http.Error(w, "down", http.StatusServiceUnavailable)
		case r.URL.Path == "/keys":
			w.Write(key.Set())
		default:
			fmt.Fprintf(w, `{"issuer": "https://%s", "jwks_uri": "%s://%[1]s/keys"}`, r.Host, keysScheme)
		}
	}))
	t.Cleanup(server.Close)
	i.rule.Issuer, i.rule.CA = server.URL, filepath.Join(t.TempDir(), "ca.pem")
	require.NoError(t, identity.WriteRoots(i.rule.CA, [][]byte{server.Certificate().Raw}))
	return i
}

func (i *issuer) verify(t *testing.T, rules *join.Rules, key jointest.Key) error {
	_, err := rules.Verify(t.Context(), key.Sign(podClaims(map[string]any{"iss": i.rule.Issuer})), "deploy-1")
	return err
}

func TestKeysOfAnIssuerAreCachedAndRefreshed(t *testing.T) {
	t.Parallel()
	i := serveIssuer(t, "https")
	one, two := jointest.NewKey(t, "one"), jointest.NewKey(t, "two")
	rules, clock := newRules(t, i.rule)
	require.Zero(t, i.fetches.Load(), "an authority starts while its issuer is down")
	require.ErrorIs(t, i.verify(t, rules, one), join.ErrKeysUnavailable)

	i.key.Store(&one)
	clock.Advance(5 * time.Second)
	require.NoError(t, i.verify(t, rules, one))
	for range 3 {
		require.ErrorContains(t, i.verify(t, rules, two), "no key of join[0]")
	}
	require.EqualValues(t, 2, i.fetches.Load(), "unknown keys do not flood the issuer")

	i.key.Store(&two)
	clock.Advance(5 * time.Second)
	require.NoError(t, i.verify(t, rules, two), "a new key is fetched")

	i.key.Store(&one)
	clock.Advance(10 * time.Minute)
	require.ErrorContains(t, i.verify(t, rules, two), "no key of join[0]", "a withdrawn key")

	i.key.Store(nil)
	rules.Replace([]join.Rule{i.rule})
	clock.Advance(23 * time.Hour)
	require.NoError(t, i.verify(t, rules, one), "through an outage and a reload")
	clock.Advance(time.Hour)
	require.ErrorIs(t, i.verify(t, rules, one), join.ErrKeysUnavailable)
}

func TestKeysAreNotFetchedWithoutTLS(t *testing.T) {
	t.Parallel()
	i, key := serveIssuer(t, "http"), jointest.NewKey(t, "one")
	i.key.Store(&key)
	core, logs := observer.New(zap.WarnLevel)
	rules := join.NewRules(clocktest.New(start), zap.New(core))
	rules.Replace([]join.Rule{i.rule})
	require.ErrorIs(t, i.verify(t, rules, key), join.ErrKeysUnavailable)
	require.Contains(t, logs.All()[0].ContextMap()["error"], "must be an https address")
}
