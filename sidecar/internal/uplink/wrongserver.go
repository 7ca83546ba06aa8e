package uplink

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/shared/transport/tunnel"
)

// The ALPN names of HTTP.
const (
	alpnHTTP1 = "http/1.1"
	alpnHTTP2 = "h2"
)

// serverFacts is what a TLS handshake has shown of a server. The facts only choose a message, and reject nothing.
type serverFacts struct {
	// certificate is nil if the handshake has failed before it.
	certificate *x509.Certificate
	// protocol is the ALPN name that the server has chosen, or empty.
	protocol           string
	asksForCertificate bool
}

// observeHandshake makes a handshake with config fill in the result. It changes nothing that is sent.
func observeHandshake(config *tls.Config) *serverFacts {
	facts := &serverFacts{}
	config.VerifyConnection = func(state tls.ConnectionState) error {
		facts.certificate = state.PeerCertificates[0]
		facts.protocol = state.NegotiatedProtocol
		return nil
	}
	config.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		facts.asksForCertificate = true
		for _, own := range config.Certificates {
			if request.SupportsCertificate(&own) == nil {
				return &own, nil
			}
		}
		return &tls.Certificate{}, nil
	}
	return facts
}

func (f *serverFacts) speaksHTTP() bool { return f.protocol == alpnHTTP1 || f.protocol == alpnHTTP2 }

// isSidecarPort reports whether the server behaves as listen.nodes does in every authority that this sidecar can use.
func (f *serverFacts) isSidecarPort() bool {
	isDirect := f.protocol != "" && !f.speaksHTTP()
	return isDirect && f.asksForCertificate
}

// isOperatorAPI reports whether the server speaks HTTP, with a certificate of the CA that has issued the node's.
// A proxy that has the authority's certificate looks the same.
func (f *serverFacts) isOperatorAPI(config *tls.Config) bool {
	if !f.speaksHTTP() || len(config.Certificates) == 0 {
		return false
	}
	own, err := x509.ParseCertificate(config.Certificates[0].Certificate[0])
	return err == nil && bytes.Equal(own.RawIssuer, f.certificate.RawIssuer)
}

// probeServer makes a handshake that a proxy or the operator API completes too. It verifies nothing, so it
// sends neither a certificate nor data.
func (u *Uplink) probeServer(ctx context.Context, addr, serverName string) *serverFacts {
	config := tunnel.OfferDirect(&tls.Config{MinVersion: tls.VersionTLS12, ServerName: serverName, InsecureSkipVerify: true})
	config.NextProtos = append(config.NextProtos, alpnHTTP2, alpnHTTP1)
	facts := observeHandshake(config)
	if t, err := tunnel.Dial(ctx, addr, config, u.tunnelOptions()); err == nil {
		t.Close()
	}
	return facts
}

// explainDialFailure names the cause if a handshake was rejected because addr leads to the wrong server.
func (u *Uplink) explainDialFailure(ctx context.Context, addr string, config *tls.Config, err error) error {
	if !isRejectedHandshake(err) {
		return err
	}
	facts := u.probeServer(ctx, addr, config.ServerName)
	switch {
	case facts.certificate == nil, facts.isSidecarPort():
		return err
	case facts.isOperatorAPI(config):
		return fmt.Errorf("%w: this is not the port for sidecars. Change authority.addresses to listen.nodes of the authority, "+
			"7400 by default. If a proxy ends TLS at this address, let it pass TCP through to that port", err)
	}
	return newTLSProxyError(addr, facts, err)
}

// isRejectedHandshake is false for an authority that is down or slow, which a probe would only burden.
func isRejectedHandshake(err error) bool {
	_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
	failure, isNetwork := errors.AsType[*net.OpError](err)
	isAlert := isNetwork && failure.Op == "remote error" // crypto/tls has no exported type for a received alert
	return isUntrusted || isAlert
}

// explainNoResponse names the cause if a server has completed the handshake, and has not responded after it.
func explainNoResponse(addr string, facts *serverFacts, err error) error {
	hasEnded := status.Code(err) == codes.Unavailable || errors.Is(err, errStreamEnded)
	hasNoResponse := hasEnded || isTimeout(err)
	if !hasNoResponse || facts.isSidecarPort() {
		return err
	}
	return newTLSProxyError(addr, facts, err)
}

// tlsProxyError says that TLS ends at a server other than the authority.
type tlsProxyError struct {
	addr   string
	issuer string // of the server's certificate
	cause  error
}

func newTLSProxyError(addr string, facts *serverFacts, cause error) error {
	return &tlsProxyError{addr: addr, issuer: facts.certificate.Issuer.String(), cause: cause}
}

// describeProxy leaves out the cause, which would lead users to ca_file or to the network.
func (e *tlsProxyError) describeProxy() string {
	return fmt.Sprintf("%s is a proxy that ends TLS, or another server: it does not speak the protocol of sidecars (its certificate is from %.100q). "+
		"A node can connect only if TLS ends at the authority. "+
		"Let the proxy pass TCP through to listen.nodes of the authority, 7400 by default, or change authority.addresses to that port", e.addr, e.issuer)
}

func (e *tlsProxyError) Error() string {
	return e.describeProxy() + ". The error was: " + e.cause.Error()
}

func (e *tlsProxyError) Unwrap() error { return e.cause }
