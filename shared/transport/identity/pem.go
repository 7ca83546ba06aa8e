package identity

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"strings"

	"github.com/forgeyard/concurrency/shared/host/atomicfile"
	"github.com/forgeyard/concurrency/shared/text/textfile"
)

// NewNodeKey makes a node's key and the request for its certificate. The key
// never leaves the node.
func NewNodeKey(name string) (crypto.Signer, []byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("make node key: %w", err)
	}
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: name}}, key)
	if err != nil {
		return nil, nil, fmt.Errorf("make certificate request: %w", err)
	}
	return key, csr, nil
}

// WritePair writes a chain (leaf first) and its key as PEM. The key file comes
// first and has mode 0600, so that no certificate stands without its key. Each
// file is replaced as a whole; one that exists does not keep its mode.
func WritePair(certFile, keyFile string, chain [][]byte, key crypto.Signer) error {
	if err := writeKey(keyFile, key); err != nil {
		return err
	}
	if err := atomicfile.Write(certFile, EncodeCertificates(chain), 0o644); err != nil {
		return fmt.Errorf("write certificate: %w", err)
	}
	return nil
}

func writeKey(file string, key crypto.Signer) error {
	text, err := encodeKey(key)
	if err != nil {
		return err
	}
	if err := atomicfile.Write(file, text, 0o600); err != nil {
		return fmt.Errorf("write key: %w", err)
	}
	return nil
}

func encodeKey(key crypto.Signer) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode key: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
}

// WriteIdentity writes a chain (leaf first) and its key as PEM into one file of
// mode 0600: a crash leaves the former pair or this one, never half of each.
// LoadPair reads it when both names are this file.
func WriteIdentity(file string, chain [][]byte, key crypto.Signer) error {
	text, err := encodeKey(key)
	if err != nil {
		return err
	}
	if err := atomicfile.Write(file, append(EncodeCertificates(chain), text...), 0o600); err != nil {
		return fmt.Errorf("write identity: %w", err)
	}
	return nil
}

// WriteRoots writes trusted roots as PEM for LoadPool, as a whole.
func WriteRoots(file string, roots [][]byte) error {
	if err := atomicfile.Write(file, EncodeCertificates(roots), 0o644); err != nil {
		return fmt.Errorf("write roots: %w", err)
	}
	return nil
}

// EncodeCertificates returns PEM.
func EncodeCertificates(chain [][]byte) []byte {
	var out []byte
	for _, der := range chain {
		out = append(out, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return out
}

// Fingerprint returns "sha256:" and the hash of a whole certificate, in lower-case hexadecimal digits.
func Fingerprint(cert *x509.Certificate) string {
	return fmt.Sprintf("sha256:%x", sha256.Sum256(cert.Raw))
}

// LoadPair reads what WritePair wrote; Leaf is set.
func LoadPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := textfile.ReadPEM(certFile)
	var key []byte
	if err == nil {
		key, err = textfile.ReadPEM(keyFile)
	}
	var pair tls.Certificate
	if err == nil {
		pair, err = tls.X509KeyPair(cert, key)
	}
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("load certificate %s with key %s: %w", certFile, keyFile, err)
	}
	if pair.Leaf == nil {
		if pair.Leaf, err = x509.ParseCertificate(pair.Certificate[0]); err != nil {
			return tls.Certificate{}, fmt.Errorf("load certificate %s: %w", certFile, err)
		}
	}
	return pair, nil
}

// loadKey reads a private key as WritePair wrote it.
func loadKey(file string) (crypto.Signer, error) {
	text, err := textfile.ReadPEM(file)
	if err != nil {
		return nil, fmt.Errorf("load key: %w", err)
	}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if !strings.HasSuffix(block.Type, "PRIVATE KEY") {
			continue
		}
		key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
		if err != nil {
			if key, err = x509.ParseECPrivateKey(block.Bytes); err != nil {
				return nil, fmt.Errorf("load key %s: neither PKCS #8 nor EC: %w", file, err)
			}
		}
		if signer, ok := key.(crypto.Signer); ok {
			return signer, nil
		}
	}
	return nil, fmt.Errorf("load key %s: holds no private key", file)
}

// LoadCertificates reads every certificate of a PEM file, at least one.
func LoadCertificates(file string) ([]*x509.Certificate, error) {
	text, err := textfile.ReadPEM(file)
	if err != nil {
		return nil, fmt.Errorf("load CA file: %w", err)
	}
	var out []*x509.Certificate
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("load CA file %s: %w", file, err)
		}
		out = append(out, c)
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("load CA file %s: holds no certificate", file)
	}
	return out, nil
}

// LoadPool reads trusted roots from a PEM file.
func LoadPool(file string) (*x509.CertPool, error) {
	text, err := textfile.ReadPEM(file)
	if err != nil {
		return nil, fmt.Errorf("load CA file: %w", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("load CA file %s: holds no certificate", file)
	}
	return pool, nil
}

// ServerTLS is the configuration of a listener; with requireClient the peer
// must show a certificate of pool.
func ServerTLS(cert tls.Certificate, pool *x509.CertPool, requireClient bool) *tls.Config {
	cfg := &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{cert}}
	if requireClient {
		cfg.ClientAuth, cfg.ClientCAs = tls.RequireAndVerifyClientCert, pool
	}
	return cfg
}

// ClientTLS is the configuration of a dialler. cert may be nil, for enrolment.
func ClientTLS(cert *tls.Certificate, pool *x509.CertPool, serverName string) *tls.Config {
	cfg := &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: pool, ServerName: serverName}
	if cert != nil {
		cfg.Certificates = []tls.Certificate{*cert}
	}
	return cfg
}
