package transport

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/sites"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/shared/transport/lookup"
)

const (
	stepTimeout    = 3 * time.Second  // each of: connect, TLS handshake, response headers
	cardTimeout    = 5 * time.Second  // the whole call
	messageTimeout = 30 * time.Second // the whole call; a long answer on a slow link needs it

	maxRefusal = 4 << 10
)

// card is the payload of a sealed card.
type card struct {
	domain.Card
	Nonce string `json:"nonce"` // of the request
}

// Hello implements sites.Link. It takes any certificate: the card proves its key, and an operator
// compares that.
func (l *Link) Hello(ctx context.Context, address string) (domain.Card, error) {
	c, _, err := l.fetchCard(ctx, address, skipVerifyTLSConfig())
	return c, err
}

func skipVerifyTLSConfig() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: true}
}

func (l *Link) fetchCard(ctx context.Context, address string, tlsConfig *tls.Config) (domain.Card, envelope, error) {
	ctx, cancel := lookup.WithTimeout(ctx, cardTimeout)
	defer cancel()
	nonce := rand.Text()
	r := request{method: http.MethodGet, address: address + cardPath + "?nonce=" + nonce, limit: maxCard}
	text, err := l.doRequest(ctx, tlsConfig, r)
	if err != nil {
		return domain.Card{}, envelope{}, err
	}
	var c card
	e, err := parseEnvelope(cardType, text)
	if err != nil || !decodeSegment(e.payload, &c) || !isSelfSigned(c, e) {
		return domain.Card{}, envelope{}, errors.New("the response is not the signed identity of a site")
	}
	if c.Nonce != nonce {
		return domain.Card{}, envelope{}, errors.New("the card was made for an earlier request")
	}
	return c.Card, e, nil
}

// isSelfSigned reports whether a card names the sender of its envelope, and is signed with its own first key.
func isSelfSigned(c card, e envelope) bool {
	if c.Name != e.site || !areCredentialsWellFormed(c.Credentials) {
		return false
	}
	firstKey := domain.Credentials{Keys: c.Keys[:1]}
	return e.verifySignature(firstKey) == nil
}

// Reach fails if Ask would fail for the certificate of a site, and says what to do.
func (l *Link) Reach(ctx context.Context, to domain.Peer) error {
	_, _, err := l.fetchCard(ctx, to.Address, l.tlsConfigTrusting(to.Trust))
	return addCertificateHint(to, err)
}

// Ask implements sites.Link. If the certificate is of an unknown CA, it checks whether a known key of
// the site has signed that CA just now.
func (l *Link) Ask(ctx context.Context, to domain.Peer, question sites.Message) (sites.Message, error) {
	ctx, cancel := lookup.WithTimeout(ctx, messageTimeout)
	defer cancel()
	r, err := l.buildQuestionRequest(to, question)
	if err != nil {
		return sites.Message{}, err
	}
	text, err := l.doRequest(ctx, l.tlsConfigTrusting(to.Trust), r)
	if errors.As(err, new(x509.UnknownAuthorityError)) {
		c, e, cardErr := l.fetchCard(ctx, to.Address, skipVerifyTLSConfig())
		isSignedByKnownKey := cardErr == nil && c.Name == to.Name && e.verifySignature(to.Credentials) == nil
		if isSignedByKnownKey {
			text, err = l.doRequest(ctx, l.tlsConfigTrusting(c.Trust), r)
		}
	}
	if err != nil {
		return sites.Message{}, addCertificateHint(to, err)
	}
	return l.Open(ctx, text, func(_ context.Context, name string) (domain.Peer, error) {
		if name != to.Name {
			return domain.Peer{}, fmt.Errorf("site %s responds at %s", name, to.Address)
		}
		return to, nil
	})
}

type request struct {
	method, address string
	pass, body      []byte
	limit           int64 // the size limit of the response
}

func (l *Link) buildQuestionRequest(to domain.Peer, question sites.Message) (r request, err error) {
	r = request{method: http.MethodPost, address: to.Address + questionsPath, limit: MaxMessage}
	r.body, err = l.Seal(question)
	if err == nil && len(r.body) > maxUnauthenticated {
		r.pass, err = l.signJWS(passType, question.From, struct{}{})
	}
	return r, err
}

// tlsConfigTrusting trusts the CA of another site for calls to that site only.
func (l *Link) tlsConfigTrusting(trust string) *tls.Config {
	pool, err := x509.SystemCertPool()
	if err != nil {
		pool = x509.NewCertPool()
	}
	for _, root := range l.roots {
		pool.AddCert(root)
	}
	pool.AppendCertsFromPEM([]byte(trust))
	return &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: pool}
}

func addCertificateHint(to domain.Peer, err error) error {
	switch {
	case errors.As(err, new(x509.HostnameError)):
		return fmt.Errorf("%w; use an address that the certificate names, "+
			"or make another one at %s with `forgeyard-authority ca renew-server --host`", err, to.Name)
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return fmt.Errorf("%w; name the CA of the certificate at %s in site.ca_file here", err, to.Address)
	}
	return err
}

// doRequest makes the next call begin at another replica if this one fails. A site has one name for all of them.
func (l *Link) doRequest(ctx context.Context, tlsConfig *tls.Config, q request) ([]byte, error) {
	dialer := lookup.Dialer{Timeout: stepTimeout, Cache: &l.names, Order: &l.order}
	var reached atomic.Value // a dial can outlast its request
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dialer.DialContext(ctx, network, address)
		if err == nil {
			reached.Store(conn.RemoteAddr())
		}
		return conn, err
	}
	text, err := sendRequest(ctx, dial, tlsConfig, q)
	if remote, hasConnected := reached.Load().(net.Addr); err != nil && hasConnected {
		l.order.Demote(remote)
	}
	return text, err
}

type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// sendRequest uses a connection of its own: calls are rare, and one that a broken link has left behind would
// delay the next question.
func sendRequest(ctx context.Context, dial dialFunc, tlsConfig *tls.Config, q request) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, q.method, q.address, bytes.NewReader(q.body))
	if err != nil || r.URL.Scheme != "https" {
		return nil, errors.New("the address must begin with https://")
	}
	r.Header.Set("Content-Type", sealedMedia)
	if q.pass != nil {
		r.Header.Set(passHeader, string(bytes.TrimSpace(q.pass)))
	}
	client := http.Client{
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{
			DialContext:            dial,
			TLSClientConfig:        tlsConfig,
			TLSHandshakeTimeout:    stepTimeout,
			ResponseHeaderTimeout:  stepTimeout,
			MaxResponseHeaderBytes: 64 << 10,
			DisableKeepAlives:      true,
			DisableCompression:     true,
		},
	}
	response, err := client.Do(r)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err // without the nonce, so that the same failure reads the same
	}
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	return readResponseBody(response, q.limit)
}

func readResponseBody(response *http.Response, limit int64) ([]byte, error) {
	if response.StatusCode != http.StatusOK {
		return nil, refusalToError(response)
	}
	text, err := io.ReadAll(io.LimitReader(response.Body, limit+1))
	if err != nil {
		return nil, fmt.Errorf("read the response: %w", err)
	}
	if int64(len(text)) > limit {
		return nil, fmt.Errorf("the response is longer than the limit of %d bytes", limit)
	}
	return text, nil
}

// refusalToError returns text only. A refusal is not signed, and must not pass for one of this site.
func refusalToError(response *http.Response) error {
	var r refusal
	err := json.NewDecoder(io.LimitReader(response.Body, maxRefusal)).Decode(&r)
	if err != nil || r.Refusal == "" {
		return fmt.Errorf("HTTP status %d: this is not the operator API of an authority that supports sites", response.StatusCode)
	}
	return fmt.Errorf("it refuses: %s", safetext.Visible(r.Refusal))
}
