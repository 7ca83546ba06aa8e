package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// InUse holds the certificates that a running replica uses. The files may have newer ones, so the listeners,
// the doctor and the metrics all read from here.
type InUse struct {
	nodeCAs *x509.CertPool
	ca      Static
	server  atomic.Pointer[Server]
}

// Server is a certificate of the server. It does not change.
type Server struct {
	Pair tls.Certificate
	// PairWithRoot has Root in its chain, so that a new node finds the CA in the handshake.
	PairWithRoot tls.Certificate
	// Root is the CA that verifies Pair, or nil if this machine does not have it.
	Root *x509.Certificate

	file       string
	isOfNodeCA bool
}

// Load reads the files at the start of a replica. It accepts certificates that have expired.
func Load(c Config) (*InUse, error) {
	nodeCAs, err := identity.LoadPool(c.CA)
	if err != nil {
		return nil, err
	}
	u := &InUse{nodeCAs: nodeCAs, ca: loadLongestValidCA(c)}
	if u.ca.Err != nil {
		return nil, u.ca.Err
	}
	server, err := u.readServer(c)
	if err != nil {
		return nil, err
	}
	u.server.Store(server)
	return u, nil
}

func (u *InUse) readServer(c Config) (*Server, error) {
	pair, err := identity.LoadPair(c.Certificate, c.Key)
	if err != nil {
		return nil, err
	}
	s := &Server{
		Pair:         pair,
		PairWithRoot: pair,
		Root:         FindServerRoot(pair, u.nodeCAs),
		file:         c.Certificate,
		isOfNodeCA:   IsServerTrustedBy(pair, u.nodeCAs),
	}
	if s.Root != nil {
		s.PairWithRoot = AppendRoot(pair, s.Root)
	}
	return s, nil
}

// Server returns the certificate that a new connection gets.
func (u *InUse) Server() *Server { return u.server.Load() }

// ListStatic is like LoadStatic, for the certificates in use.
func (u *InUse) ListStatic() []Static {
	s := u.Server()
	server := describeServer(s.file)
	server.ExpiresAt = s.Pair.Leaf.NotAfter
	return []Static{server, u.ca}
}

// NewNodeTLSConfig returns the configuration of the listener for sidecars.
func (u *InUse) NewNodeTLSConfig() *tls.Config {
	cfg := identity.ServerTLS(tls.Certificate{}, u.nodeCAs, true)
	cfg.Certificates = nil // otherwise a client that connects by an IP address bypasses GetCertificate
	cfg.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &u.Server().Pair, nil }
	return cfg
}

// ReloadServer reads the server's certificate and key again. After an error the present ones stay in use.
// Only one goroutine at a time may call it.
func (u *InUse) ReloadServer(c Config, now time.Time) (changed bool, err error) {
	next, err := u.readServer(c)
	if err != nil {
		return false, err
	}
	present := u.Server()
	if slices.EqualFunc(present.Pair.Certificate, next.Pair.Certificate, bytes.Equal) {
		return false, nil
	}
	if err := checkReplacement(present, next, now); err != nil {
		return false, err
	}
	u.server.Store(next)
	return true, nil
}

// checkReplacement rejects a certificate that would lock out the clients of the present one.
func checkReplacement(present, next *Server, now time.Time) error {
	leaf := next.Pair.Leaf
	switch {
	case now.After(leaf.NotAfter):
		return fmt.Errorf("%s expired on %s. Renew it, and reload again", next.file, timetext.Format(leaf.NotAfter.UTC()))
	case now.Before(leaf.NotBefore):
		return fmt.Errorf("%s is not valid before %s. Reload again then", next.file, timetext.Format(leaf.NotBefore.UTC()))
	}
	losesRoot := present.Root != nil && next.Root == nil
	leavesNodeCA := present.isOfNodeCA && !next.isOfNodeCA
	if losesRoot || leavesNodeCA {
		return fmt.Errorf("%s has no chain to the CA of the present certificate, so clients may reject it. "+
			"Append the missing CAs to the file, and reload again. To change the CA, restart the replica", next.file)
	}
	return checkKeepsAHost(present, next)
}

// checkKeepsAHost rejects the certificate of another server. One that only drops some hosts may be intended.
func checkKeepsAHost(present, next *Server) error {
	hosts := ListRemoteHosts(present.Pair.Leaf)
	isKept := func(host string) bool { return next.Pair.Leaf.VerifyHostname(host) == nil }
	if len(hosts) == 0 || slices.ContainsFunc(hosts, isKept) {
		return nil
	}
	return fmt.Errorf("%s is valid for no host of the present certificate (%s), so clients would reject it. "+
		"Renew it for these hosts, and reload again. To replace all hosts, restart the replica", next.file, strings.Join(hosts, ", "))
}
