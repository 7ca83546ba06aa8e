package apiserver

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
)

// Limits bound the body of a request.
type Limits struct {
	Bytes  int64 // of JSON; the server for gRPC has its own limit
	Within time.Duration
}

// BodyTimeout is how long a body may take at the API listeners of both daemons.
const BodyTimeout = 30 * time.Second

// discardBodyTimeout is how long the rest of a body may take that nobody reads. Its connection can be
// used again after that.
const discardBodyTimeout = time.Second

// New sends gRPC to the one handler and everything else to the other.
func New(calls, json http.Handler, l Limits) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if IsCall(r) {
			setReadTimeout(w, l.Within)
			calls.ServeHTTP(w, r)
			return
		}
		if r.Body != http.NoBody {
			r.Body = l.bufferBody(w, r)
		}
		json.ServeHTTP(w, r)
	})
}

// IsCall reports whether a request is a gRPC call.
func IsCall(r *http.Request) bool {
	return r.ProtoMajor == 2 && strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc")
}

// WithoutBody returns a request that is refused whatever its body says, so that nobody waits for it.
func WithoutBody(w http.ResponseWriter, r *http.Request) *http.Request {
	if r.Body == http.NoBody {
		return r
	}
	setReadTimeout(w, discardBodyTimeout)
	out := r.WithContext(r.Context()) // the server reads the body of r itself
	out.Body = http.NoBody
	return out
}

// Bound returns the request with both limits on its body. It reads nothing, so that the handler can
// refuse a caller before the body takes memory.
func (l Limits) Bound(w http.ResponseWriter, r *http.Request) *http.Request {
	if r.ContentLength == 0 {
		return r
	}
	setReadTimeout(w, l.Within)
	out := r.WithContext(r.Context())
	out.Body = http.MaxBytesReader(w, r.Body, l.Bytes)
	return out
}

// bufferBody reads a body, and returns it with the error that it ended with. After an error the
// timeout stays: net/http reads on before it closes the connection.
func (l Limits) bufferBody(w http.ResponseWriter, r *http.Request) io.ReadCloser {
	setReadTimeout(w, l.Within)
	text, err := io.ReadAll(http.MaxBytesReader(w, r.Body, l.Bytes))
	switch {
	case err == nil:
		_ = http.NewResponseController(w).SetReadDeadline(time.Time{}) // as in setReadTimeout
	case errors.Is(err, os.ErrDeadlineExceeded):
		err = fmt.Errorf("the body of the request did not arrive within %s", l.Within)
	}
	return &bufferedBody{Reader: io.MultiReader(bytes.NewReader(text), errorReader{err}), text: text, err: err}
}

// setReadTimeout bounds the time until the body of a request has been read.
func setReadTimeout(w http.ResponseWriter, d time.Duration) {
	_ = http.NewResponseController(w).SetReadDeadline(clock.System().Now().Add(d)) // a closed connection needs none
}

// bufferedBody is a request body that was read into memory.
type bufferedBody struct {
	io.Reader
	text []byte
	err  error // that it ended with
}

func (*bufferedBody) Close() error { return nil }

// Body returns the JSON value of a request without consuming it, or nil if it has none.
func Body(r *http.Request) []byte {
	if b, ok := r.Body.(*bufferedBody); ok {
		value, _ := parseSingleJSONValue(b.text) // the decoder reports a malformed body
		return value
	}
	return nil
}

// TooLarge reports whether the body of a request was larger than Limits.Bytes. Of the error itself
// the gateway keeps only the text.
func TooLarge(r *http.Request) bool {
	b, ok := r.Body.(*bufferedBody)
	if !ok {
		return false
	}
	_, large := errors.AsType[*http.MaxBytesError](b.err)
	return large
}

// TooLargeText is what the caller of such a request is told.
func TooLargeText(limit int64) string {
	return fmt.Sprintf("the request is too large: at most %d bytes", limit)
}

// errorReader returns the error that ended a body, or io.EOF.
type errorReader struct{ err error }

func (e errorReader) Read([]byte) (int, error) {
	if e.err == nil {
		return 0, io.EOF
	}
	return 0, e.err
}
