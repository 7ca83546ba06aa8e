package transport

import (
	"crypto"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"fmt"

	"github.com/forgeyard/concurrency/authority/internal/sites"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/guard/signed"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/transport/identity"
	"github.com/forgeyard/concurrency/shared/transport/lookup"
)

// Limits of sealed texts, in bytes.
const (
	MaxMessage  = 16 << 20 // 1,000 domains and 10,000 ordinals
	MaxQuestion = 4 << 20  // 1,000 domains; for one that comes over the network

	maxUnauthenticated = 64 << 10 // a question that is read before its sender is known
	maxCard            = 256 << 10
	maxTrust           = 64 << 10
)

// MaxKeys is how many keys a site can have at a time.
const MaxKeys = 4

// Config of a Link. With the zero value nothing can be sealed.
type Config struct {
	Signer signed.Signer
	CA     []*x509.Certificate // the CA of this site's listener; it is published, and also trusted for other sites
	Roots  []*x509.Certificate // trusted for other sites, in addition to the system's roots
	Clock  clock.Clock         // nil: the system clock
}

// Link is one site's end of all links. It is safe for concurrent use.
type Link struct {
	keys  []crypto.Signer
	own   domain.Credentials
	roots []*x509.Certificate
	clock clock.Clock
	names lookup.Cache // of the other sites
	order lookup.Order // puts the replicas last at which a call has failed
}

var _ sites.Link = (*Link)(nil)

// New returns a Link. It opens nothing.
func New(cfg Config) (*Link, error) {
	l := &Link{keys: cfg.Signer.Keys(), clock: cfg.Clock}
	if len(l.keys) > MaxKeys {
		return nil, fmt.Errorf("holds %d keys: must hold at most %d", len(l.keys), MaxKeys)
	}
	if l.clock == nil {
		l.clock = clock.System()
	}
	for _, key := range l.keys {
		l.own.Keys = append(l.own.Keys, base64.StdEncoding.EncodeToString(key.Public().(ed25519.PublicKey)))
	}
	for _, ca := range cfg.CA {
		text := identity.EncodeCertificates([][]byte{ca.Raw})
		if len(l.own.Trust)+len(text) <= maxTrust {
			l.own.Trust += string(text)
		}
	}
	l.roots = append(l.roots, cfg.CA...)
	l.roots = append(l.roots, cfg.Roots...)
	return l, nil
}

// Credentials returns what this site publishes.
func (l *Link) Credentials() domain.Credentials { return l.own }

// publicKeysByID skips entries that are not valid keys.
func publicKeysByID(c domain.Credentials) map[string]ed25519.PublicKey {
	byID := map[string]ed25519.PublicKey{}
	for _, text := range c.Keys {
		if key, err := base64.StdEncoding.DecodeString(text); err == nil && len(key) == ed25519.PublicKeySize {
			byID[signed.KeyID(key)] = key
		}
	}
	return byID
}

// areCredentialsWellFormed reports whether credentials are of a size and form that a site can have published.
func areCredentialsWellFormed(c domain.Credentials) bool {
	if len(c.Keys) == 0 || len(c.Keys) > MaxKeys || len(c.Trust) > maxTrust {
		return false
	}
	for _, key := range c.Keys {
		if len(publicKeysByID(domain.Credentials{Keys: []string{key}})) == 0 {
			return false
		}
	}
	return true
}
