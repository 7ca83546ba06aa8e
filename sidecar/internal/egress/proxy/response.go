package proxy

import (
	"cmp"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/http1"
)

// relayResponse passes a provider's response on as it arrives, for reads, mutations and gRPC calls.
// The caller has filtered its headers, and may have set the proxy's own in w. The body goes to out,
// which writes to w. A response without a length ends only when the handler returns.
func (p *Proxy) relayResponse(w http.ResponseWriter, out io.Writer, resp *http.Response, head http1.Head) error {
	h := w.Header()
	h["Content-Type"], h["Date"] = nil, nil // net/http would add its own
	copyFields(h, "", resp.Header, head)
	declareTrailers(h, resp.Trailer, head)
	w.WriteHeader(resp.StatusCode)
	if !head.BodyReady { // a body that is ready is sent with the head, in one write
		_ = http.NewResponseController(w).Flush() // the caller may have disconnected
	}
	buffer := p.buffers.getBuffer()
	defer p.buffers.pool.Put(buffer)
	_, err := io.CopyBuffer(out, resp.Body, buffer[:])
	for name := range resp.Trailer {
		delete(h, name) // net/http would repeat a header of that name as a trailer
	}
	copyFields(h, http.TrailerPrefix, filterResponseHeaders(resp.Trailer), head)
	return err
}

// copyFields copies headers or trailers in the provider's spelling: botocore makes case-sensitive keys
// of their names.
func copyFields(to http.Header, prefix string, from http.Header, head http1.Head) {
	for name, values := range from {
		if name != "Content-Length" { // net/http frames the body by it
			name = cmp.Or(head.Spelling[name], name)
		}
		to[prefix+name] = values
	}
}

// declareTrailers names the trailers that a response will have.
func declareTrailers(h, trailers http.Header, head http1.Head) {
	if len(trailers) == 0 {
		return
	}
	declared := http.Header{}
	copyFields(declared, "", filterResponseHeaders(maps.Clone(trailers)), head)
	if len(declared) > 0 {
		h.Set("Trailer", strings.Join(slices.Sorted(maps.Keys(declared)), ", "))
	}
}

// describeGRPCHead keeps a head with a status from being flushed. It is the whole response, and must
// arrive as one frame.
func describeGRPCHead(resp *http.Response) http1.Head {
	return http1.Head{BodyReady: resp.Header.Get(rpcStatus) != ""}
}

// bufferPool has the buffers for copying responses.
type bufferPool struct{ pool sync.Pool }

type buffer = [32 << 10]byte

func (b *bufferPool) getBuffer() *buffer {
	if used, ok := b.pool.Get().(*buffer); ok {
		return used
	}
	return new(buffer)
}

// flushWriter passes every part of a response on at once: callers stream.
type flushWriter struct{ w http.ResponseWriter }

func (f flushWriter) Write(b []byte) (int, error) {
	n, err := f.w.Write(b)
	if err == nil {
		err = http.NewResponseController(f.w).Flush()
	}
	return n, err
}
