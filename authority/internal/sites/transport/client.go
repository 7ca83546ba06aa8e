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
	"time"

	"github.com/forgeyard/concurrency/authority/internal/sites"
	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/plaintext"
)

const (
	stepTimeout   = 3 * time.Second  // each of: connect, shake hands, begin to answer
	cardTimeout   = 5 * time.Second  // the whole call
	letterTimeout = 30 * time.Second // the whole call; a long answer on a slow link needs it

	maxRefusal = 4 << 10
)

// card is the payload of a sealed card.
type card struct {
	domain.Card
	Nonce string `json:"nonce"` // of the request
}

// Hello implements sites.Link. It takes any certificate: the card proves its key, and a person
// compares that.
func (l *Link) Hello(ctx context.Context, address string) (domain.Card, error) {
	c, _, err := fetchCard(ctx, address, anyCertificate())
	return c, err
}

func anyCertificate() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: true}
}

func fetchCard(ctx context.Context, address string, security *tls.Config) (domain.Card, envelope, error) {
	ctx, cancel := context.WithTimeout(ctx, cardTimeout)
	defer cancel()
	nonce := rand.Text()
	text, err := call(ctx, security, request{method: http.MethodGet, address: address + cardPath + "?nonce=" + nonce, limit: maxCard})
	if err != nil {
		return domain.Card{}, envelope{}, err
	}
	var c card
	e, err := split(cardType, text)
	if err != nil || !decode(e.payload, &c) || c.Name != e.site || !storable(c.Credentials) || e.verify(domain.Credentials{Keys: c.Keys[:1]}) != nil {
		return domain.Card{}, envelope{}, errors.New("the answer is not the signed card of a site")
	}
	if c.Nonce != nonce {
		return domain.Card{}, envelope{}, errors.New("the card was made for an earlier request")
	}
	return c.Card, e, nil
}

// Reach fails if Ask would fail for the certificate of a site, and says what to do.
func (l *Link) Reach(ctx context.Context, to domain.Peer) error {
	_, _, err := fetchCard(ctx, to.Address, l.security(to.Trust))
	return advise(to, err)
}

// Ask implements sites.Link. If the certificate is of an unknown CA, it looks whether a known key of
// the site has signed that CA just now.
func (l *Link) Ask(ctx context.Context, to domain.Peer, question sites.Letter) (sites.Letter, error) {
	ctx, cancel := context.WithTimeout(ctx, letterTimeout)
	defer cancel()
	r, err := l.post(to, question)
	if err != nil {
		return sites.Letter{}, err
	}
	text, err := call(ctx, l.security(to.Trust), r)
	if errors.As(err, new(x509.UnknownAuthorityError)) {
		if c, e, failed := fetchCard(ctx, to.Address, anyCertificate()); failed == nil && c.Name == to.Name && e.verify(to.Credentials) == nil {
			text, err = call(ctx, l.security(c.Trust), r)
		}
	}
	if err != nil {
		return sites.Letter{}, advise(to, err)
	}
	return l.Open(ctx, text, func(_ context.Context, name string) (domain.Peer, error) {
		if name != to.Name {
			return domain.Peer{}, fmt.Errorf("site %s answers at %s", name, to.Address)
		}
		return to, nil
	})
}

type request struct {
	method, address string
	pass, body      []byte
	limit           int64 // of the answer
}

func (l *Link) post(to domain.Peer, question sites.Letter) (r request, err error) {
	r = request{method: http.MethodPost, address: to.Address + questionsPath, limit: MaxLetter}
	if r.body, err = l.Seal(question); err == nil && len(r.body) > maxUnknown {
		r.pass, err = l.seal(passType, question.From, struct{}{})
	}
	return r, err
}

// security trusts the CA of another site for calls to that site only.
func (l *Link) security(trust string) *tls.Config {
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

func advise(to domain.Peer, err error) error {
	switch {
	case errors.As(err, new(x509.HostnameError)):
		return fmt.Errorf("%w; use an address that the certificate names, or make another one at %s with `forgeyard-authority ca renew-server --host`", err, to.Name)
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return fmt.Errorf("%w; name the CA of the certificate at %s in site.ca_file here", err, to.Address)
	}
	return err
}

// call uses a connection of its own: calls are rare, and one that a cut link has left behind would
// delay the next question.
func call(ctx context.Context, security *tls.Config, q request) ([]byte, error) {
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
			DialContext: (&net.Dialer{Timeout: stepTimeout}).DialContext, TLSClientConfig: security, TLSHandshakeTimeout: stepTimeout,
			ResponseHeaderTimeout: stepTimeout, MaxResponseHeaderBytes: 64 << 10, DisableKeepAlives: true, DisableCompression: true,
		},
	}
	response, err := client.Do(r)
	if failed := (*url.Error)(nil); errors.As(err, &failed) {
		err = failed.Err // without the nonce, so that the same failure reads the same
	}
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	return answerOf(response, q.limit)
}

func answerOf(response *http.Response, limit int64) ([]byte, error) {
	if response.StatusCode != http.StatusOK {
		return nil, refusalOf(response)
	}
	text, err := io.ReadAll(io.LimitReader(response.Body, limit+1))
	if err != nil {
		return nil, fmt.Errorf("read the answer: %w", err)
	}
	if int64(len(text)) > limit {
		return nil, fmt.Errorf("the answer is longer than the limit of %d bytes", limit)
	}
	return text, nil
}

// refusalOf returns text only. A refusal is not signed, and must not pass for one of this site.
func refusalOf(response *http.Response) error {
	var r refusal
	if json.NewDecoder(io.LimitReader(response.Body, maxRefusal)).Decode(&r) != nil || r.Refusal == "" {
		return fmt.Errorf("HTTP status %d: this is not the listener for people of an authority that knows sites", response.StatusCode)
	}
	return fmt.Errorf("it refuses: %s", plaintext.Visible(r.Refusal))
}
