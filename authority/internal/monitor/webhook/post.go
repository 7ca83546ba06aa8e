package webhook

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/shared/transport/lookup"
)

// requestTimeout is within the 15 to 30 s that Standard Webhooks recommends.
const requestTimeout = 15 * time.Second

// deliveryError is why an attempt has failed. It has no part of the URL or of the response body.
type deliveryError struct {
	reason     string
	retryAfter time.Duration // that the receiver has asked for
	rejected   bool          // for its body, so that other messages may pass
	gone       bool          // the receiver wants no more messages
}

// newHTTPClient follows no redirect: it would turn the POST into a GET, or send it to another host.
func newHTTPClient() *http.Client {
	return &http.Client{
		Transport:     lookup.TimedTransport{Transport: lookup.NewTransport(nil), Timeout: requestTimeout},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// postMessage makes one attempt. It returns nil if the receiver has accepted the message.
func (s *Sender) postMessage(ctx context.Context, to Endpoint, id string, payload any) *deliveryError {
	req, err := newRequest(ctx, s.core.Clock.Now(), to, id, payload)
	if err != nil {
		return &deliveryError{reason: "the request could not be built"}
	}
	resp, err := s.client.Do(req)
	if err != nil {
		return &deliveryError{reason: describeTransportError(err)}
	}
	defer resp.Body.Close()
	code := resp.StatusCode
	if code/100 == 2 {
		return nil
	}
	return &deliveryError{
		reason:     fmt.Sprintf("the response has status %d", code),
		retryAfter: parseRetryAfter(s.core.Clock.Now(), resp.Header.Get("Retry-After")),
		rejected:   code == http.StatusBadRequest || code == http.StatusRequestEntityTooLarge || code == http.StatusUnprocessableEntity,
		gone:       code == http.StatusGone,
	}
}

// parseRetryAfter reads seconds or a date. It returns 0 for anything else.
func parseRetryAfter(now time.Time, text string) time.Duration {
	if at, err := http.ParseTime(text); err == nil {
		return at.Sub(now)
	}
	seconds, _ := strconv.ParseUint(text, 10, 16) // too large a number gives the maximum
	return time.Duration(seconds) * time.Second
}

func newRequest(ctx context.Context, now time.Time, to Endpoint, id string, payload any) (*http.Request, error) {
	body, err := json.Marshal(payload)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, to.url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	timestamp := strconv.FormatInt(now.Unix(), 10)
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "forgeyard-authority")
	req.Header.Set("Webhook-Id", id)
	req.Header.Set("Webhook-Timestamp", timestamp)
	if to.key != nil {
		req.Header.Set("Webhook-Signature", signMessage(to.key, id, timestamp, body))
	}
	return req, nil
}

func signMessage(key []byte, id, timestamp string, body []byte) string {
	mac := hmac.New(sha256.New, key)
	fmt.Fprintf(mac, "%s.%s.%s", id, timestamp, body)
	return "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

// describeTransportError does not use the text of err, which has the URL or its host.
func describeTransportError(err error) string {
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return "the host name could not be resolved"
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return "the certificate of the receiver could not be verified"
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno.Error()
	}
	if netErr, ok := errors.AsType[net.Error](err); ok && netErr.Timeout() {
		return "no response within " + requestTimeout.String()
	}
	return "the connection ended without an HTTP response"
}
