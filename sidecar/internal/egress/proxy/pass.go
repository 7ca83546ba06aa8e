package proxy

import (
	"context"
	"io"
	"net/http"
	"sync"
)

// request is what goes out, still without a body.
func (c call) request(ctx context.Context, r *http.Request, header http.Header) *http.Request {
	req := http.Request{Method: r.Method, URL: c.target(r), Host: c.host(), Header: header, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1}
	return req.WithContext(ctx)
}

// head gives the caller's answer the headers of the provider's.
func (p *Proxy) head(w http.ResponseWriter, r *http.Request, c call, resp *http.Response) {
	p.follow(resp, r, c)
	h := w.Header()
	for name, values := range resp.Header {
		h[name] = values
	}
}

// pass copies the body of an answer, and then adds its trailers to h.
func (p *Proxy) pass(to io.Writer, h http.Header, resp *http.Response) error {
	buffer := p.buffers.lend()
	defer p.buffers.pool.Put(buffer)
	_, err := io.CopyBuffer(to, resp.Body, buffer[:])
	if len(resp.Trailer) > 0 {
		for name, values := range incoming(resp.Trailer) {
			h[http.TrailerPrefix+name] = values
		}
	}
	return err
}

// buffers lends what answers are copied with.
type buffers struct{ pool sync.Pool }

type buffer = [32 << 10]byte

func (b *buffers) lend() *buffer {
	if used, ok := b.pool.Get().(*buffer); ok {
		return used
	}
	return new(buffer)
}

// Get implements httputil.BufferPool.
func (b *buffers) Get() []byte { return b.lend()[:] }

// Put implements httputil.BufferPool.
func (b *buffers) Put(used []byte) { b.pool.Put((*buffer)(used)) }

// flusher passes every part of an answer on at once: callers stream.
type flusher struct{ w http.ResponseWriter }

// Write implements io.Writer.
func (f flusher) Write(b []byte) (int, error) {
	n, err := f.w.Write(b)
	if err == nil {
		err = http.NewResponseController(f.w).Flush()
	}
	return n, err
}
