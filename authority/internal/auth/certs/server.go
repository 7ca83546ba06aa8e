package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// IsServerTrustedBy reports whether a server with this certificate is trusted by nodes
// that trust the pool. One of another PKI is not: its nodes go by their own
// ca_file, and must not be told otherwise.
func IsServerTrustedBy(server tls.Certificate, pool *x509.CertPool) bool {
	return findRootIn(server, pool) != nil
}

// FindServerRoot returns the CA that verifies the server's certificate, or nil. It looks among the CAs of
// nodes, in the server's own chain, and among the CAs of the system. During a rotation that is the former
// CA, until the server's certificate is renewed.
func FindServerRoot(server tls.Certificate, nodeCAs *x509.CertPool) *x509.Certificate {
	if root := findRootIn(server, nodeCAs); root != nil {
		return root
	}
	selfSigned := x509.NewCertPool()
	for _, c := range parseChain(server) {
		if bytes.Equal(c.RawIssuer, c.RawSubject) {
			selfSigned.AddCert(c)
		}
	}
	if root := findRootIn(server, selfSigned); root != nil {
		return root
	}
	return findRootIn(server, nil)
}

// EncodeServerRoots returns as PEM what a client should trust, or nil if the server's CA is not found. If
// caFile verifies the server, that is all of it, so that the client outlasts a rotation that has begun.
func EncodeServerRoots(server tls.Certificate, caFile string) ([]byte, error) {
	nodeCAs, err := identity.LoadCertificates(caFile)
	if err != nil {
		return nil, err
	}
	var all [][]byte
	pool := x509.NewCertPool()
	for _, ca := range nodeCAs {
		all = append(all, ca.Raw)
		pool.AddCert(ca)
	}
	switch root := FindServerRoot(server, pool); {
	case root == nil:
		return nil, nil
	case slices.ContainsFunc(nodeCAs, root.Equal):
		return identity.EncodeCertificates(all), nil
	default:
		return identity.EncodeCertificates([][]byte{root.Raw}), nil
	}
}

// findRootIn returns the certificate of roots that verifies the server, or nil. Without roots, it uses
// those of the system.
func findRootIn(server tls.Certificate, roots *x509.CertPool) *x509.Certificate {
	between := x509.NewCertPool()
	for _, c := range parseChain(server) {
		between.AddCert(c)
	}
	chains, err := server.Leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: between})
	if err != nil {
		return nil
	}
	return chains[0][len(chains[0])-1]
}

func parseChain(server tls.Certificate) []*x509.Certificate {
	var chain []*x509.Certificate
	for _, der := range server.Certificate {
		if c, err := x509.ParseCertificate(der); err == nil {
			chain = append(chain, c)
		}
	}
	return chain
}

// AppendRoot returns the server's certificate with root in its chain, so that a new node finds the CA
// in the handshake.
func AppendRoot(server tls.Certificate, root *x509.Certificate) tls.Certificate {
	if !slices.ContainsFunc(parseChain(server), root.Equal) {
		server.Certificate = append(slices.Clone(server.Certificate), root.Raw)
	}
	return server
}

// ListRemoteHosts returns the names and addresses of a certificate to which another machine can connect,
// the names first.
func ListRemoteHosts(server *x509.Certificate) []string {
	var hosts []string
	for _, name := range server.DNSNames {
		if !strings.EqualFold(name, "localhost") && !strings.Contains(name, "*") {
			hosts = append(hosts, name)
		}
	}
	for _, ip := range server.IPAddresses {
		if ip.IsGlobalUnicast() {
			hosts = append(hosts, ip.String())
		}
	}
	return hosts
}
