package jointest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/stretchr/testify/require"
)

// Key is a signing key of an issuer.
type Key struct {
	t   testing.TB
	key jose.JSONWebKey
}

// NewKey generates a key with this key id.
func NewKey(t testing.TB, id string) Key {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	return Key{t, jose.JSONWebKey{Key: private, KeyID: id, Use: "sig"}}
}

// Sign returns a token with exactly these claims.
func (k Key) Sign(claims map[string]any) string {
	k.t.Helper()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: k.key}, nil)
	require.NoError(k.t, err)
	token, err := jwt.Signed(signer).Claims(claims).Serialize()
	require.NoError(k.t, err)
	return token
}

// Set returns a JSON Web Key Set with the public key.
func (k Key) Set() []byte {
	k.t.Helper()
	text, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{k.key.Public()}})
	require.NoError(k.t, err)
	return text
}

// WriteSet writes Set into a new file, and returns its path.
func (k Key) WriteSet() string {
	k.t.Helper()
	path := filepath.Join(k.t.TempDir(), "jwks.json")
	require.NoError(k.t, os.WriteFile(path, k.Set(), 0o600))
	return path
}
