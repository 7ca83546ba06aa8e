package setup

import (
	"crypto"
	"encoding/hex"
	"errors"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// NewReceiptKey returns the text of a new receipt key file.
func NewReceiptKey() string {
	raw := access.RandomBytes()
	return hex.EncodeToString(raw[:])
}

// TokenEntry returns the configuration entry of a user with these roles in every tenant.
func TokenEntry(name, token string, roles ...access.Role) access.Token {
	hash := access.Hash(token)
	return access.Token{Name: name, SHA256: hex.EncodeToString(hash[:]), Roles: roles, Tenants: []string{access.AllTenants}}
}

// OperatorFile returns the file that tells the command line how to reach an authority.
func OperatorFile(address, ca, tokenFile string) ([]byte, error) {
	return yaml.Marshal(struct {
		Address   string `yaml:"address"`
		CA        string `yaml:"ca"`
		TokenFile string `yaml:"token_file"`
	}{address, ca, tokenFile})
}

// WriteServer issues a server certificate and writes it with its key.
func WriteServer(ca *identity.CA, hosts Hosts, now time.Time, life time.Duration, certFile, keyFile string) error {
	cert, err := ca.IssueServer(hosts.Names, hosts.Addresses, now, life)
	if err != nil {
		return err
	}
	key, ok := cert.PrivateKey.(crypto.Signer)
	if !ok {
		return errors.New("make server certificate: key cannot sign")
	}
	return identity.WritePair(certFile, keyFile, cert.Certificate, key)
}
