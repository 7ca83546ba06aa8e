package lookup

import (
	"context"
	"io"
	"net/http"
	"time"
)

// dialTimeout is that of http.DefaultTransport. A dial goes on after its request has ended, so it needs its own.
const dialTimeout = 30 * time.Second

// NewTransport returns a copy of http.DefaultTransport that connects with a Dialer. cache may be nil.
func NewTransport(cache *Cache) *http.Transport {
	t := http.DefaultTransport.(*http.Transport).Clone()
	t.DialContext = Dialer{Timeout: dialTimeout, Cache: cache}.DialContext
	return t
}

// TimedTransport takes the place of http.Client.Timeout, which would count lookups.
type TimedTransport struct {
	*http.Transport // from NewTransport
	// Timeout is for one request, up to the end of the response body.
	Timeout time.Duration
}

// RoundTrip implements http.RoundTripper.
func (t TimedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, cancel := WithTimeout(r.Context(), t.Timeout)
	response, err := t.Transport.RoundTrip(r.WithContext(ctx))
	if err != nil {
		cancel()
		return nil, err
	}
	response.Body = timedBody{ReadCloser: response.Body, cancel: cancel}
	return response, nil
}

type timedBody struct {
	io.ReadCloser
	cancel context.CancelFunc
}

func (b timedBody) Close() error {
	defer b.cancel()
	return b.ReadCloser.Close()
}
