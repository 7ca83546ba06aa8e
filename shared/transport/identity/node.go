package identity

import (
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/scope"
)

// DefaultTrustDomain names the installation in certificates.
const DefaultTrustDomain = "forgeyard"

// MaxName is the length limit of a node name, in bytes.
const MaxName = 63

// NameRule says which names a node can have.
const NameRule = "must be 1 to 63 of a-z, 0-9, - and ., starting with a letter or digit"

// ErrNotANode says that a certificate does not name a node as this package
// demands.
var ErrNotANode = errors.New("identity: certificate names no node")

// Node is a sidecar's machine or runner.
type Node struct {
	Name    string
	Tenants []string // sorted, at least one
	// RenewsByToken says that the node joined with an identity token, and needs a valid one for each
	// further certificate.
	RenewsByToken bool
}

// MayHold reports whether the node may hold scopes of this tenant.
func (n Node) MayHold(tenant string) bool { return slices.Contains(n.Tenants, tenant) }

// Validate checks the charset of the name and that every tenant can own
// scopes.
func (n Node) Validate() error {
	if !ValidName(n.Name) {
		return fmt.Errorf("identity: node %.100q: %s", n.Name, NameRule)
	}
	if len(n.Tenants) == 0 {
		return fmt.Errorf("identity: node %q: must have at least one tenant", n.Name)
	}
	for _, t := range n.Tenants {
		if _, err := scope.New(t, scope.Custom, "x"); err != nil {
			return fmt.Errorf("identity: node %q: %w", n.Name, err)
		}
	}
	return nil
}

// ValidName reports whether a node can have that name: whether NameRule admits it.
func ValidName(n string) bool {
	return len(n) <= MaxName && hasNameCharacters(n)
}

// ShortenName returns the node name for a name that is too long but otherwise valid, such as that of
// a pod: its first 50 characters, a hyphen, and 12 hexadecimal digits of its SHA-256. It returns
// any other name unchanged. Sidecars and authorities of all versions must agree on the result.
func ShortenName(n string) string {
	if len(n) <= MaxName || !hasNameCharacters(n) {
		return n
	}
	sum := sha256.Sum256([]byte(n))
	return fmt.Sprintf("%s-%x", n[:50], sum[:6])
}

func hasNameCharacters(n string) bool {
	if n == "" || n[0] == '-' || n[0] == '.' {
		return false
	}
	for i := range len(n) {
		c := n[i]
		if (c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '-' && c != '.' {
			return false
		}
	}
	return true
}

// renewsByTokenUnit marks the subject of a certificate.
// Data 0.8: the certificates that it has issued have this text.
const renewsByTokenUnit = "identity-token"

func (n Node) subject() pkix.Name {
	name := pkix.Name{CommonName: n.Name}
	if n.RenewsByToken {
		name.OrganizationalUnit = []string{renewsByTokenUnit}
	}
	return name
}

// RenewsByToken reports whether a certificate is that of a Node with this field set.
func RenewsByToken(cert *x509.Certificate) bool {
	return slices.Contains(cert.Subject.OrganizationalUnit, renewsByTokenUnit)
}

// spiffeURIs returns the SANs of n.
func (n Node) spiffeURIs(trustDomain string) []*url.URL {
	out := []*url.URL{{Scheme: "spiffe", Host: trustDomain, Path: "/node/" + n.Name}}
	for _, t := range n.Tenants {
		out = append(out, &url.URL{Scheme: "spiffe", Host: trustDomain, Path: "/tenant/" + t})
	}
	return out
}

// NodeOf reads a verified certificate. It fails with ErrNotANode.
func NodeOf(cert *x509.Certificate, trustDomain string) (Node, error) {
	n := Node{RenewsByToken: RenewsByToken(cert)}
	for _, u := range cert.URIs {
		if u.Scheme != "spiffe" || u.Host != trustDomain {
			return Node{}, fmt.Errorf("%w: uri %q is outside trust domain %q", ErrNotANode, u, trustDomain)
		}
		kind, value, _ := strings.Cut(strings.TrimPrefix(u.Path, "/"), "/")
		if plain := (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: "/" + kind + "/" + value}); *u != *plain {
			return Node{}, fmt.Errorf("%w: uri %q has more than a host and two path elements", ErrNotANode, u)
		}
		switch {
		case kind == "node" && n.Name == "":
			n.Name = value
		case kind == "tenant" && !slices.Contains(n.Tenants, value):
			n.Tenants = append(n.Tenants, value)
		default:
			return Node{}, fmt.Errorf("%w: unexpected uri %q", ErrNotANode, u)
		}
	}
	slices.Sort(n.Tenants)
	if err := n.Validate(); err != nil {
		return Node{}, fmt.Errorf("%w: %w", ErrNotANode, err)
	}
	return n, nil
}
