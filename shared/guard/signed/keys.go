package signed

import (
	"crypto"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/forgeyard/concurrency/shared/text/textfile"
)

// tokenType keeps these apart from other tokens that somebody signs with the
// same key.
const tokenType = "fence+jwt"

// The reasons for which a token is rejected.
var (
	ErrMalformed    = errors.New("signed: not a fencing token")
	ErrUnknownKey   = errors.New("signed: signed by a key that is not in the set")
	ErrBadSignature = errors.New("signed: the signature is wrong")
	ErrExpired      = errors.New("signed: the token has expired")
	ErrOtherGrant   = errors.New("signed: the token is for another grant")
)

// Keys are the public keys of an authority by their key id. The zero value
// trusts no token. It is not changed once made: a rotation makes another one.
type Keys struct{ byID map[string]ed25519.PublicKey }

// KeyID is the thumbprint of RFC 7638: nobody has to think of names.
func KeyID(k ed25519.PublicKey) string {
	sum := sha256.Sum256([]byte(`{"crv":"Ed25519","kty":"OKP","x":"` + base64.RawURLEncoding.EncodeToString(k) + `"}`))
	return base64.RawURLEncoding.EncodeToString(sum[:])
}

// Verify returns what the token says, if one of the keys signed it and it has
// not expired at now. It fails with ErrMalformed, ErrUnknownKey,
// ErrBadSignature or ErrExpired.
func (k Keys) Verify(now time.Time, token string) (Grant, error) {
	jws, c, err := parseToken(token)
	if err != nil {
		return Grant{}, err
	}
	key, err := k.findVerificationKey(jws.Signatures[0].Protected)
	if err != nil {
		return Grant{}, err
	}
	_, err = jws.Verify(key)
	if err != nil {
		return Grant{}, fmt.Errorf("%w: %w", ErrBadSignature, err)
	}
	err = c.checkValidAt(now)
	if err != nil {
		return Grant{}, err
	}
	g, err := c.toGrant()
	if err != nil {
		return Grant{}, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return g, nil
}

// findVerificationKey is called before the signature is checked, so nothing of h is trusted yet.
func (k Keys) findVerificationKey(h jose.Header) (ed25519.PublicKey, error) {
	if typ := h.ExtraHeaders[jose.HeaderType]; typ != tokenType {
		return nil, fmt.Errorf("%w: its type is %.40q, not %q", ErrMalformed, fmt.Sprint(typ), tokenType)
	}
	key, ok := k.byID[h.KeyID]
	if !ok {
		return nil, fmt.Errorf("%w: %.60q", ErrUnknownKey, h.KeyID)
	}
	return key, nil
}

// jwk is an Ed25519 key of a JSON Web Key Set (RFC 8037).
type jwk struct {
	Type  string `json:"kty"`
	Curve string `json:"crv"`
	ID    string `json:"kid"`
	Use   string `json:"use,omitempty"`
	X     string `json:"x"`
}

type jwks struct {
	Keys []jwk `json:"keys"`
}

// MarshalJSON writes a JSON Web Key Set.
func (k Keys) MarshalJSON() ([]byte, error) {
	set := jwks{Keys: []jwk{}}
	for _, id := range slices.Sorted(maps.Keys(k.byID)) {
		set.Keys = append(set.Keys, jwk{Type: "OKP", Curve: "Ed25519", ID: id, Use: "sig", X: base64.RawURLEncoding.EncodeToString(k.byID[id])})
	}
	return json.Marshal(set)
}

// ParseKeys reads a JSON Web Key Set. Keys of other kinds are passed over, as
// RFC 7517 asks; without any of ours it fails.
func ParseKeys(text []byte) (Keys, error) {
	var set jwks
	text, err := textfile.Decode(text)
	if err == nil {
		err = json.Unmarshal(text, &set)
	}
	if err != nil {
		return Keys{}, fmt.Errorf("signed: read key set: %w", err)
	}
	k := Keys{byID: map[string]ed25519.PublicKey{}}
	for i, j := range set.Keys {
		if j.Type != "OKP" || j.Curve != "Ed25519" {
			continue
		}
		x, err := base64.RawURLEncoding.DecodeString(j.X)
		if err != nil || len(x) != ed25519.PublicKeySize || j.ID == "" || k.byID[j.ID] != nil {
			return Keys{}, fmt.Errorf("signed: read key set: keys[%d] %q: must have a kid of its own and 32 bytes of x", i, j.ID)
		}
		k.byID[j.ID] = x
	}
	if len(k.byID) == 0 {
		return Keys{}, errors.New("signed: read key set: holds no Ed25519 key")
	}
	return k, nil
}

// Signer has the private keys of an authority. The first one signs.
type Signer struct{ keys []ed25519.PrivateKey }

// NewKeyFile makes a key file with one new key.
func NewKeyFile() ([]byte, error) {
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, fmt.Errorf("signed: make key: %w", err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("signed: make key: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
}

// ParseSigner reads a key file: Ed25519 keys as PKCS #8 in PEM, one after the
// other, as `openssl genpkey -algorithm ed25519` writes them.
func ParseSigner(text []byte) (Signer, error) {
	var s Signer
	for block, rest := pem.Decode(textfile.PEM(text)); block != nil; block, rest = pem.Decode(rest) {
		parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes)
		if err != nil {
			return Signer{}, fmt.Errorf("signed: read key file: block %d (%s): %w", len(s.keys)+1, block.Type, err)
		}
		key, ok := parsed.(ed25519.PrivateKey)
		if !ok {
			return Signer{}, fmt.Errorf("signed: read key file: block %d is %T: must be an Ed25519 key", len(s.keys)+1, parsed)
		}
		s.keys = append(s.keys, key)
	}
	if len(s.keys) == 0 {
		return Signer{}, errors.New("signed: read key file: holds no PEM block: make one with `openssl genpkey -algorithm ed25519`")
	}
	return s, nil
}

// Public returns the keys to publish: those of the whole file.
func (s Signer) Public() Keys {
	k := Keys{byID: map[string]ed25519.PublicKey{}}
	for _, key := range s.keys {
		public := key.Public().(ed25519.PublicKey)
		k.byID[KeyID(public)] = public
	}
	return k
}

// Keys returns the keys in the order of the file, to sign texts of another type with.
func (s Signer) Keys() []crypto.Signer {
	var keys []crypto.Signer
	for _, key := range s.keys {
		keys = append(keys, key)
	}
	return keys
}

// Sign signs a grant. One grant gives one text. It fails when the grant is incomplete.
func (s Signer) Sign(g Grant) (string, error) {
	if len(s.keys) == 0 {
		return "", errors.New("signed: sign: no key")
	}
	if err := g.validate(); err != nil {
		return "", fmt.Errorf("signed: sign: %w", err)
	}
	text, err := signClaims(s.keys[0], g.toClaims())
	if err != nil {
		return "", fmt.Errorf("signed: sign: %w", err)
	}
	return text, nil
}
