package signed_test

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/guard/signed"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

var now = time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)

// keyFile is a file with keys made of these seeds.
func keyFile(t testing.TB, seeds ...byte) []byte {
	t.Helper()
	var out []byte
	for _, b := range seeds {
		der, err := x509.MarshalPKCS8PrivateKey(private(b))
		require.NoError(t, err)
		out = append(out, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})...)
	}
	return out
}

func private(seed byte) ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed([]byte(strings.Repeat(string(rune(seed)), ed25519.SeedSize)))
}

func signer(t testing.TB, seeds ...byte) signed.Signer {
	t.Helper()
	s, err := signed.ParseSigner(keyFile(t, seeds...))
	require.NoError(t, err)
	return s
}

func grant(t testing.TB) signed.Grant {
	t.Helper()
	s, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	return signed.Grant{
		Authority: "eu-1",
		Scope:     s,
		Slots:     []uint32{0},
		Epoch:     1<<62 + 1,
		Lease:     "L1",
		Node:      "node-a",
		Expires:   now.Add(time.Hour),
	}
}

func sign(t testing.TB, s signed.Signer, g signed.Grant) string {
	t.Helper()
	text, err := s.Sign(g)
	require.NoError(t, err)
	return text
}

func TestASignedGrantIsReadAsItWasGiven(t *testing.T) {
	t.Parallel()
	s := signer(t, 'a')
	set, err := json.Marshal(s.Public())
	require.NoError(t, err)
	keys, err := signed.ParseKeys(set)
	require.NoError(t, err)
	got, err := keys.Verify(now, sign(t, s, grant(t)))
	require.NoError(t, err)
	require.Equal(t, grant(t), got)
}

// raw signs any header and claims with key a.
func raw(t testing.TB, header map[jose.HeaderKey]any, claims map[string]any) string {
	t.Helper()
	return signWithKey(t, jose.SigningKey{Algorithm: jose.EdDSA, Key: private('a')}, header, claims)
}

func signWithKey(t testing.TB, key jose.SigningKey, header map[jose.HeaderKey]any, claims map[string]any) string {
	t.Helper()
	s, err := jose.NewSigner(key, &jose.SignerOptions{ExtraHeaders: header})
	require.NoError(t, err)
	text, err := jwt.Signed(s).Claims(claims).Serialize()
	require.NoError(t, err)
	return text
}

// Promise: A guard that verifies signatures accepts only tokens that its authority has issued, and says why it refuses
// one. The key can be changed without rejecting a valid token.
// Limit: A signature does not prove that the lease is still held.
func TestEachRefusalSaysWhy(t *testing.T) {
	t.Parallel()
	s, keys := signer(t, 'a'), signer(t, 'a', 'b').Public()
	good := sign(t, s, grant(t))
	parts := strings.Split(good, ".")
	id := signed.KeyID(private('a').Public().(ed25519.PublicKey))
	header := map[jose.HeaderKey]any{"typ": "fence+jwt", "kid": id}
	forged := base64.RawURLEncoding.EncodeToString([]byte(`{"iss":"eu-1","scope":"acme/environment:prod","slots":[0],"epoch":"9","lease":"L","node":"n","exp":1999999999}`))
	publicAsSecret := jose.SigningKey{Algorithm: jose.HS256, Key: []byte(private('a').Public().(ed25519.PublicKey))}
	confused := signWithKey(t, publicAsSecret, header, map[string]any{"exp": now.Unix() + 9})
	whole := func(change string, to any) map[string]any {
		c := map[string]any{"iss": "eu-1", "scope": "acme/environment:prod", "slots": []int{0}, "epoch": "9", "lease": "L", "node": "n", "exp": now.Unix() + 9}
		c[change] = to
		return c
	}
	_, err := keys.Verify(now, raw(t, header, whole("lease", "L")))
	require.NoError(t, err)
	for name, c := range map[string]struct {
		token string
		now   time.Time
		want  error
		says  string
	}{
		"other claims":      {parts[0] + "." + forged + "." + parts[2], now, signed.ErrBadSignature, ""},
		"other key's":       {parts[0] + "." + parts[1] + "." + strings.Split(sign(t, signer(t, 'b'), grant(t)), ".")[2], now, signed.ErrBadSignature, ""},
		"public key as MAC": {confused, now, signed.ErrBadSignature, "HS256"},
		"unsigned":          {base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none","typ":"fence+jwt"}`)) + "." + forged + ".", now, signed.ErrBadSignature, "none"},
		"unknown key":       {sign(t, signer(t, 'c'), grant(t)), now, signed.ErrUnknownKey, signed.KeyID(private('c').Public().(ed25519.PublicKey))},
		"expired":           {good, now.Add(time.Hour), signed.ErrExpired, "2026-12-01T13:00:00Z"},
		"empty":             {"", now, signed.ErrMalformed, ""},
		"another kind":      {raw(t, map[jose.HeaderKey]any{"typ": "JWT", "kid": id}, whole("lease", "L")), now, signed.ErrMalformed, "fence+jwt"},
		"never expires":     {raw(t, header, whole("exp", nil)), now, signed.ErrMalformed, "exp"},
		"no scope":          {raw(t, header, whole("scope", "prod")), now, signed.ErrMalformed, "tenant/kind:name"},
		"no epoch":          {raw(t, header, whole("epoch", "0")), now, signed.ErrMalformed, "epoch: must be above 0"},
		"epoch as number":   {raw(t, header, whole("epoch", 9)), now, signed.ErrMalformed, "epoch"},
		"slots twice":       {raw(t, header, whole("slots", []int{1, 1})), now, signed.ErrMalformed, "slots"},
	} {
		_, err := keys.Verify(c.now, c.token)
		require.ErrorIs(t, err, c.want, name)
		require.ErrorContains(t, err, c.says, name)
	}
	_, err = signed.Keys{}.Verify(now, good)
	require.ErrorIs(t, err, signed.ErrUnknownKey, "no key believes nobody")
	_, err = keys.Verify(now.Add(time.Hour-time.Second), good)
	require.NoError(t, err)
}

func TestAGrantCoversItsOwnWritesOnly(t *testing.T) {
	t.Parallel()
	g := grant(t)
	g.Slots = []uint32{1, 4}
	other, err := scope.Parse("acme/environment:staging")
	require.NoError(t, err)
	mark := guard.Mark{Epoch: g.Epoch, Lease: g.Lease}
	at := func(s scope.Scope, slots ...uint32) (out []guard.Key) {
		for _, n := range slots {
			out = append(out, guard.Key{Scope: s, Slot: n})
		}
		return out
	}
	require.NoError(t, g.Covers(at(g.Scope, 1, 4), mark))
	require.NoError(t, g.Covers(at(g.Scope, 4, 1), mark))
	for says, err := range map[string]error{
		"environment:staging#1": g.Covers(at(other, 1, 4), mark),
		"slots [1 4] of acme/environment:prod, and the write names [1 2]": g.Covers(at(g.Scope, 1, 2), mark),
		"and the write names [4]": g.Covers(at(g.Scope, 4), mark), // slot 1 may be somebody else's now
		"and the write names []":  g.Covers(nil, mark),
		"and the write shows 9":   g.Covers(at(g.Scope, 1, 4), guard.Mark{Epoch: 9, Lease: g.Lease}),
		"of L2":                   g.Covers(at(g.Scope, 1, 4), guard.Mark{Epoch: g.Epoch, Lease: "L2"}),
	} {
		require.ErrorIs(t, err, signed.ErrOtherGrant)
		require.ErrorContains(t, err, says)
	}
}

func TestAKeyIsChangedWithoutARefusal(t *testing.T) {
	t.Parallel()
	var issued []string
	var read signed.Keys // what a service read in the step before
	for i, file := range [][]byte{keyFile(t, 'a'), keyFile(t, 'a', 'b'), keyFile(t, 'b', 'a')} {
		s, err := signed.ParseSigner(file)
		require.NoError(t, err)
		if i == 0 {
			read = s.Public()
		}
		issued = append(issued, sign(t, s, grant(t)))
		for _, keys := range []signed.Keys{read, s.Public()} {
			for _, token := range issued {
				_, err := keys.Verify(now, token)
				require.NoError(t, err, "step %d", i)
			}
		}
		read = s.Public()
	}
	removed := signer(t, 'b').Public()
	_, err := removed.Verify(now, issued[0])
	require.ErrorIs(t, err, signed.ErrUnknownKey)
	_, err = removed.Verify(now, issued[2])
	require.NoError(t, err)
}

// TestOnlyASignedTokenReachesTheGuard: without the check, anybody could raise the
// marks and lock the holder out.
func TestOnlyASignedTokenReachesTheGuard(t *testing.T) {
	t.Parallel()
	s, g := signer(t, 'a'), grant(t)
	keys := s.Public()
	v := signed.Verifier{Keys: func() signed.Keys { return keys }, Clock: clocktest.New(now)}
	h := guard.Handler(guard.New(guard.NewMemory()), http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), nil, v.Check)
	send := func(e epoch.Epoch, token string) (int, string) {
		r := httptest.NewRequest(http.MethodPut, "/", nil)
		r.Header = http.Header{guard.HeaderToken: {e.String()}, guard.HeaderScope: {g.Scope.String()}, guard.HeaderLease: {g.Lease}}
		if token != "" {
			r.Header.Set(signed.Header, token)
		}
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		return w.Code, w.Body.String()
	}
	for _, token := range []string{"", "x", sign(t, s, g)} {
		status, text := send(g.Epoch+5, token)
		require.Equal(t, http.StatusForbidden, status)
		require.Contains(t, text, "untrusted-token")
	}
	status, text := send(g.Epoch, sign(t, s, g))
	require.Equal(t, http.StatusOK, status, text)
}

func TestKeyFilesSayWhatIsWrong(t *testing.T) {
	t.Parallel()
	for text, says := range map[string]string{
		"": "openssl genpkey",
		"-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n": "block 1 (PRIVATE KEY)",
	} {
		_, err := signed.ParseSigner([]byte(text))
		require.ErrorContains(t, err, says)
	}
	for text, says := range map[string]string{
		"{": "read key set", `{"keys": [{"kty": "RSA", "kid": "1"}]}`: "no Ed25519 key",
		`{"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "1", "x": "AA"}]}`: `keys[0] "1"`,
	} {
		_, err := signed.ParseKeys([]byte(text))
		require.ErrorContains(t, err, says)
	}
	_, err := signed.Signer{}.Sign(grant(t))
	require.ErrorContains(t, err, "no key")
	_, err = signer(t, 'a').Sign(signed.Grant{})
	for _, field := range []string{"authority", "scope", "slots", "epoch", "lease", "node", "exp"} {
		require.ErrorContains(t, err, field+": must")
	}
}

func TestOpenSSLMakesOurKeyFile(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	file := filepath.Join(t.TempDir(), "key.pem")
	out, err := exec.Command("openssl", "genpkey", "-algorithm", "ed25519", "-out", file).CombinedOutput()
	require.NoError(t, err, string(out))
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	s, err := signed.ParseSigner(text)
	require.NoError(t, err)
	_, err = s.Public().Verify(now, sign(t, s, grant(t)))
	require.NoError(t, err)
}

// The example of RFC 8037, appendix A.3.
func TestKeyIDIsTheThumbprintOfRFC7638(t *testing.T) {
	t.Parallel()
	x, err := base64.RawURLEncoding.DecodeString("11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo")
	require.NoError(t, err)
	require.Equal(t, "kPrK_qmxVWaYVA9wwBF6Iuo3vVzz7TxHCTwXBygrS4k", signed.KeyID(x))
}

func FuzzVerify(f *testing.F) {
	s := signer(f, 'a')
	keys := s.Public()
	f.Add(sign(f, s, grant(f)))
	f.Add("a.b.c")
	f.Fuzz(func(t *testing.T, token string) {
		if g, err := keys.Verify(now, token); err == nil && g.Lease != "L1" {
			t.Fatalf("%q: %+v", token, g)
		}
	})
}
