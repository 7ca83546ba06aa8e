package proxy

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/text/textfile"
	"github.com/forgeyard/concurrency/shared/transport/lookup"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/http1"
	"github.com/forgeyard/concurrency/sidecar/internal/httptunnel"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// upstream sends to one provider. Each mutation is a single attempt on a
// connection that has no retry in it; net/http.Transport would retry a
// request with an Idempotency-Key on a fresh connection (FC-63).
type upstream struct {
	provider    Provider
	url         string // of the provider
	address     string
	tls         *tlsClient // nil: plain
	client      *http1.Client
	readTimeout time.Duration // until the response to a read begins

	dialer, readDialer dialer
	predial            DialFunc
	unused             unusedConns // that predial has made
	idle               pool
	used               transportSet // those that may have idle connections of their own

	// hasOmittedTokens is set when the log has said that the tokens of a write did not fit.
	hasOmittedTokens atomic.Bool
}

func newUpstream(p Provider, cfg Config, client *http1.Client) *upstream {
	secure := newTLSClient(p, cfg.Log)
	forWrites := cfg.Dial.orDefault(lookup.Dialer{Timeout: dialTimeout, Control: egress.ResetOnClose(cfg.TTL)})
	forReads := cfg.Dial.orDefault(lookup.Dialer{})
	u := &upstream{
		provider:    p,
		url:         strings.TrimSuffix(p.URL.String(), "/"),
		address:     HostAndPort(p.URL),
		tls:         secure,
		client:      client,
		readTimeout: cfg.CallLimit,
		idle:        pool{clock: cfg.Clock},
	}
	u.predial = httptunnel.Through(p.HTTPProxy, forReads)
	forWrites = u.unused.preferUnused(httptunnel.Through(p.HTTPProxy, forWrites), 0)
	forReads = u.unused.preferUnused(u.predial, -1)
	u.dialer = dialer{connect: u.replaceIdleOnDial(forWrites), tls: secure}
	u.readDialer = dialer{connect: u.replaceIdleOnDial(forReads), tls: secure}
	return u
}

// replaceIdleOnDial makes each new connection take the place of an idle one, which its call could not use. So the
// provider never has more connections than calls ran at once. A small server has a worker for each connection.
func (u *upstream) replaceIdleOnDial(connect DialFunc) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		oldest := u.idle.popOldest()
		if oldest != nil {
			oldest.close()
		} else {
			u.used.closeIdle()
		}
		return connect(ctx, network, address)
	}
}

// setDial makes a transport open its connections with connect, and with the provider's TLS.
func (u *upstream) setDial(t *http.Transport, connect DialFunc, protocol string) {
	t.DialContext = connect
	if u.tls != nil {
		t.DialTLSContext = u.tls.wrapDial(connect, protocol)
	}
}

// HostAndPort returns the address of an http:// or https:// URL.
func HostAndPort(u *url.URL) string {
	if u.Scheme == "http" {
		return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "80"))
	}
	return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443"))
}

// takeIdleConn returns an idle connection that a mutation may use, or nil. On a stale one an attempt
// can end Unknown. So a mutation that is not safe to retry gets one only within reuseWithin.
func (u *upstream) takeIdleConn(hold ownership.Key, safety effect.Safety, reuseWithin time.Duration) *pooledConn {
	if safety == effect.Idempotent || safety == effect.ProviderIdempotent {
		return u.idle.takeIdle(hold)
	}
	if reuseWithin > 0 {
		return u.idle.takeRecent(hold, reuseWithin)
	}
	return nil
}

// getConn returns an idle or a new connection for a mutation.
func (u *upstream) getConn(ctx context.Context, hold ownership.Key, safety effect.Safety, reuseWithin time.Duration) (*pooledConn, error) {
	idle := u.takeIdleConn(hold, safety, reuseWithin)
	if idle != nil {
		isReady := idle.prepareMutation()
		if isReady {
			return idle, nil
		}
		idle.close()
	}
	conn, raw, err := u.dialer.dial(ctx, u.address)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", u.provider.Name, err)
	}
	return u.newPooledConn(hold, conn, raw), nil
}

func (u *upstream) newPooledConn(hold ownership.Key, conn net.Conn, raw http1.Socket) *pooledConn {
	fenced := &fencedConn{Conn: conn, raw: raw}
	return &pooledConn{client: u.client.NewConn(fenced, raw), conn: fenced, hold: hold}
}

// closeIdle closes the connections that no call uses.
func (u *upstream) closeIdle() {
	u.idle.closeMatching(anyConn)
	u.used.closeIdle()
}

// transportSet has the transports whose reads have ended since its last closeIdle.
type transportSet struct {
	mu         sync.Mutex
	transports map[*http.Transport]bool
}

func (s *transportSet) addTransport(t *http.Transport) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.transports == nil {
		s.transports = map[*http.Transport]bool{}
	}
	s.transports[t] = true
}

func (s *transportSet) closeIdle() {
	s.mu.Lock()
	transports := s.transports
	s.transports = nil
	s.mu.Unlock()
	for t := range transports {
		t.CloseIdleConnections()
	}
}

// tlsClient makes the TLS connections to one provider, and resumes its last session. Providers on
// one host share no session, because each trusts its own CAs. crypto/tls never sends early data
// over TCP, so nobody can replay a request from the handshake.
type tlsClient struct {
	host     string
	roots    *x509.CertPool
	caFile   *caFile // nil: the roots never change
	sessions tls.ClientSessionCache
}

// newTLSClient returns nil for a provider without TLS.
func newTLSClient(p Provider, log *zap.Logger) *tlsClient {
	if p.URL.Scheme != "https" {
		return nil
	}
	return &tlsClient{host: p.URL.Hostname(), roots: p.Roots, caFile: newCAFile(p, log), sessions: tls.NewLRUClientSessionCache(1)}
}

// Protocol names of ALPN.
const (
	alpnHTTP1 = "http/1.1"
	alpnHTTP2 = "h2"
)

// wrapDial returns a function that connects and completes the handshake. Its connections are
// *tls.Conn. If a handshake that offered a session fails, it makes a full one on a new connection:
// the session may have a certificate that is no longer trusted, or the server may fail to resume.
// No byte of a request has been written by then.
func (c *tlsClient) wrapDial(connect DialFunc, protocols ...string) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		for resume := true; ; resume = false {
			raw, err := connect(ctx, network, address)
			if err != nil {
				return nil, err
			}
			sessions := &handshakeCache{ClientSessionCache: c.sessions, resume: resume}
			conn := tls.Client(raw, c.newConfig(protocols, sessions))
			err = conn.HandshakeContext(ctx)
			if err == nil {
				return conn, nil
			}
			raw.Close()
			if !sessions.offered || ctx.Err() != nil {
				return nil, err
			}
		}
	}
}

func (c *tlsClient) newConfig(protocols []string, sessions tls.ClientSessionCache) *tls.Config {
	config := &tls.Config{
		MinVersion:         tls.VersionTLS12,
		RootCAs:            c.roots,
		ServerName:         c.host,
		NextProtos:         protocols,
		ClientSessionCache: sessions,
	}
	if c.caFile != nil { // RootCAs cannot change, so the file takes over the verification, also of resumed sessions
		config.InsecureSkipVerify = true
		config.VerifyConnection = c.caFile.verifyConnection
	}
	return config
}

// handshakeCache is the session cache as one handshake sees it.
type handshakeCache struct {
	tls.ClientSessionCache
	resume  bool // the handshake may get a session
	offered bool // it got one
}

func (h *handshakeCache) Get(key string) (session *tls.ClientSessionState, ok bool) {
	if h.resume {
		session, h.offered = h.ClientSessionCache.Get(key)
	}
	return session, session != nil
}

// caFile verifies the certificates of a provider against the present content of its ca_file.
type caFile struct {
	path, host string
	log        *zap.Logger

	mu      sync.Mutex
	content []byte // the text that roots was parsed from; nil while roots is Provider.Roots
	roots   *x509.CertPool
	failing bool // the warning is logged
}

// newCAFile returns nil for a provider without a file.
func newCAFile(p Provider, log *zap.Logger) *caFile {
	if p.CAFile == "" {
		return nil
	}
	log = log.With(zap.String("provider", p.Name), zap.String("ca_file", p.CAFile))
	return &caFile{path: p.CAFile, host: p.URL.Hostname(), roots: p.Roots, log: log}
}

// verifyConnection makes the checks that crypto/tls makes for a client. It does not use the server name
// of the state, which is empty for an IP address.
func (f *caFile) verifyConnection(state tls.ConnectionState) error {
	chain := state.PeerCertificates // never empty at a client
	options := x509.VerifyOptions{DNSName: f.host, Roots: f.loadRoots(), Intermediates: x509.NewCertPool()}
	for _, c := range chain[1:] {
		options.Intermediates.AddCert(c)
	}
	if _, err := chain[0].Verify(options); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return nil
}

// loadRoots reads the file. It returns the last valid roots while the file is missing or has no
// certificate, as in the middle of its replacement.
func (f *caFile) loadRoots() *x509.CertPool {
	f.mu.Lock()
	defer f.mu.Unlock()
	content, err := os.ReadFile(f.path)
	hasChanged := f.content == nil || !bytes.Equal(content, f.content)
	if err == nil && hasChanged {
		roots := x509.NewCertPool()
		hasCertificate := roots.AppendCertsFromPEM(textfile.PEM(content))
		if hasCertificate {
			f.content, f.roots = content, roots
		} else {
			err = errors.New("holds no certificate")
		}
	}
	if err != nil && !f.failing {
		f.log.Warn("the ca_file of a provider cannot be used, so its previous certificates stay trusted; repair the file", zap.Error(err))
	}
	f.failing = err != nil
	return f.roots
}
