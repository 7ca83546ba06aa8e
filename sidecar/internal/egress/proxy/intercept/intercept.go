package intercept

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/host/atomicfile"
)

// Lifetimes of certificates. One is replaced when 1/renewalDivisor of its lifetime is left.
const (
	caLifetime     = 365 * 24 * time.Hour
	leafLifetime   = 7 * 24 * time.Hour
	renewalDivisor = 4
	skew           = time.Hour // clients' clocks may be behind
)

// Authority is the local CA. Use Open.
type Authority struct {
	clock clock.Clock
	cert  *x509.Certificate
	key   *ecdsa.PrivateKey

	mu     sync.Mutex
	leaves map[string]*tls.Certificate // by host: no more than the configuration names
}

// Open reads the CA for these hosts, names or addresses, from a private file, or
// makes it.
func Open(file string, hosts []string, c clock.Clock) (*Authority, error) {
	a := &Authority{clock: c, leaves: map[string]*tls.Certificate{}}
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read interception CA: %w", err)
	}
	hosts = slices.Compact(slices.Sorted(slices.Values(hosts)))
	isParsed := a.parseCAFromPEM(text)
	if isParsed && a.isForHosts(hosts) && a.isFarFromExpiry(a.cert) {
		return a, nil
	}
	if err := a.generateCA(hosts); err != nil {
		return nil, fmt.Errorf("make interception CA: %w", err)
	}
	return a, a.saveCA(file)
}

// isForHosts reports whether the CA was made for exactly these hosts, which must be sorted. It sorts those of
// the certificate, because DER orders a set by length first.
func (a *Authority) isForHosts(hosts []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a.cert.Subject.OrganizationalUnit)), hosts)
}

func (a *Authority) isFarFromExpiry(c *x509.Certificate) bool {
	lifetime := c.NotAfter.Sub(c.NotBefore)
	renewAt := c.NotAfter.Add(-lifetime / renewalDivisor)
	return a.clock.Now().Before(renewAt)
}

// parseCAFromPEM returns false unless text is what saveCA wrote.
func (a *Authority) parseCAFromPEM(text []byte) bool {
	cert, rest := pem.Decode(text)
	key, _ := pem.Decode(rest)
	if cert == nil || key == nil {
		return false
	}
	var certErr, keyErr error
	a.cert, certErr = x509.ParseCertificate(cert.Bytes)
	a.key, keyErr = x509.ParseECPrivateKey(key.Bytes)
	return certErr == nil && keyErr == nil && a.key.PublicKey.Equal(a.cert.PublicKey)
}

func (a *Authority) saveCA(file string) error {
	der, err := x509.MarshalECPrivateKey(a.key)
	if err != nil {
		return fmt.Errorf("write interception CA: %w", err)
	}
	text := append(a.Certificate(), pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})...)
	if err := atomicfile.Write(file, text, 0o600); err != nil {
		return fmt.Errorf("write interception CA: %w", err)
	}
	return nil
}

// Publish writes CA certificates to a file for clients.
func Publish(file string, certificates []byte) error {
	if err := atomicfile.Write(file, certificates, 0o644); err != nil {
		return fmt.Errorf("write certificate for clients: %w", err)
	}
	return nil
}

// Certificate is what clients have to trust, as PEM.
func (a *Authority) Certificate() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.cert.Raw})
}

// generateCA constrains the CA to these hosts.
func (a *Authority) generateCA(hosts []string) error {
	template := a.newCertTemplate("Forgeyard interception, this machine only", caLifetime)
	template.Subject.OrganizationalUnit = hosts
	template.IsCA = true
	template.BasicConstraintsValid = true
	template.MaxPathLenZero = true
	template.KeyUsage = x509.KeyUsageCertSign
	template.PermittedDNSDomainsCritical = true
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.PermittedIPRanges = append(template.PermittedIPRanges, singleAddressRange(ip))
		} else {
			template.PermittedDNSDomains = append(template.PermittedDNSDomains, host)
		}
	}
	// A type of name without a constraint would be unrestricted.
	if len(template.PermittedDNSDomains) == 0 {
		template.PermittedDNSDomains = []string{"invalid"}
	}
	if len(template.PermittedIPRanges) == 0 {
		template.ExcludedIPRanges = []*net.IPNet{
			{IP: net.IPv4zero.To4(), Mask: net.CIDRMask(0, 32)},
			{IP: net.IPv6zero, Mask: net.CIDRMask(0, 128)},
		}
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return err
	}
	a.key = key
	a.cert, err = x509.ParseCertificate(der)
	return err
}

func singleAddressRange(ip net.IP) *net.IPNet {
	if v4 := ip.To4(); v4 != nil {
		ip = v4
	}
	return &net.IPNet{IP: ip, Mask: net.CIDRMask(8*len(ip), 8*len(ip))}
}

func (a *Authority) newCertTemplate(name string, life time.Duration) *x509.Certificate {
	serial := make([]byte, 16)
	rand.Read(serial) // never fails (Go 1.24)
	now := a.clock.Now()
	return &x509.Certificate{
		SerialNumber: new(big.Int).SetBytes(serial),
		Subject:      pkix.Name{CommonName: name},
		NotBefore:    now.Add(-skew),
		NotAfter:     now.Add(life),
	}
}

// TLS returns the server configuration that intercepts connections to host.
func (a *Authority) TLS(host string) *tls.Config {
	return &tls.Config{
		MinVersion:     tls.VersionTLS12,
		NextProtos:     []string{"h2", "http/1.1"},
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return a.getOrIssueLeaf(host) },
	}
}

func (a *Authority) getOrIssueLeaf(host string) (*tls.Certificate, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if known := a.leaves[host]; known != nil && a.isFarFromExpiry(known.Leaf) {
		return known, nil
	}
	// The subject must not look like a host: OpenSSL would hold an address there
	// against the constraints on names.
	template := a.newCertTemplate("Forgeyard interception for "+host, leafLifetime)
	template.KeyUsage = x509.KeyUsageDigitalSignature
	template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	if ip := net.ParseIP(host); ip != nil {
		template.IPAddresses = []net.IP{ip}
		// Without a DNS name, GnuTLS holds any common name against those constraints.
		template.Subject = pkix.Name{Organization: []string{template.Subject.CommonName}}
	} else {
		template.DNSNames = []string{host}
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("certificate for %s: %w", host, err)
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, key.Public(), a.key)
	if err != nil {
		return nil, fmt.Errorf("certificate for %s: %w", host, err)
	}
	out := &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
	out.Leaf, err = x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("certificate for %s: %w", host, err)
	}
	a.leaves[host] = out
	return out, nil
}
