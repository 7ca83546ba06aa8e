package proxy

import (
	"context"
	"io"
	"net/http"
	"sync"
)

// newUpstreamRequest sets no body.
func (c call) newUpstreamRequest(ctx context.Context, r *http.Request, header http.Header) *http.Request {
	req := http.Request{Method: r.Method, URL: c.targetURL(r), Host: c.hostHeader(), Header: header, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1}
	return req.WithContext(ctx)
}

// copyResponseHeaders filters them and rewrites links.
func (p *Proxy) copyResponseHeaders(w http.ResponseWriter, r *http.Request, c call, resp *http.Response) {
	p.rewriteLinks(resp, r, c)
	h := w.Header()
	for name, values := range resp.Header {
		h[name] = values
	}
}

// copyResponseBody copies the body of a response, and then adds its trailers to h.
func (p *Proxy) copyResponseBody(to io.Writer, h http.Header, resp *http.Response) error {
	buffer := p.buffers.getBuffer()
	defer p.buffers.pool.Put(buffer)
	_, err := io.CopyBuffer(to, resp.Body, buffer[:])
	if len(resp.Trailer) > 0 {
		for name, values := range filterResponseHeaders(resp.Trailer) {
			h[http.TrailerPrefix+name] = values
		}
	}
	return err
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

// Get implements httputil.BufferPool.
func (b *bufferPool) Get() []byte { return b.getBuffer()[:] }

// Put implements httputil.BufferPool.
func (b *bufferPool) Put(used []byte) { b.pool.Put((*buffer)(used)) }

// flushWriter passes every part of a response on at once: callers stream.
type flushWriter struct{ w http.ResponseWriter }

// Write implements io.Writer.
func (f flushWriter) Write(b []byte) (int, error) {
	n, err := f.w.Write(b)
	if err == nil {
		err = http.NewResponseController(f.w).Flush()
	}
	return n, err
}
