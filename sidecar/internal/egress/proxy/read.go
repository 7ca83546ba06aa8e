package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

// read passes an operation on that changes nothing. Most reads pass whatever
// the hold's state; a gated one needs a permit and is cut with the hold.
func (p *Proxy) read(w http.ResponseWriter, r *http.Request, c call) {
	if c.op.Fenced() {
		permit, refused := p.cfg.Gate.Admit(c.key)
		if refused != nil {
			p.refuse(w, r, c, refused)
			return
		}
		defer permit.Done()
		cut, cancel := context.WithCancel(r.Context())
		defer cancel()
		defer p.cfg.Gate.OnCut(c.key, cancel)()
		r = r.WithContext(cut)
	} else if _, refused := p.cfg.Gate.AdmitRead(c.key); refused != nil {
		p.refuse(w, r, c, refused)
		return
	}
	p.metrics.reads.Inc()
	if bare(r) {
		p.fetch(w, r, c)
	} else {
		p.reverse(w, r, c)
	}
}

// reverse carries a read whose body may stream, or that is a gRPC call.
func (p *Proxy) reverse(w http.ResponseWriter, r *http.Request, c call) {
	target := c.target(r)
	proxy := &httputil.ReverseProxy{
		Transport:     c.upstream.readsOf(r),
		FlushInterval: -1,
		BufferPool:    &p.buffers,
		ErrorLog:      stdLog(p.cfg.Log),
		Rewrite: func(pr *httputil.ProxyRequest) {
			pr.Out.URL, pr.Out.Host = target, c.host()
			pr.Out.Header = c.legible(endToEnd(pr.In.Header), r.URL.RawQuery)
			if isRPC(r) {
				pr.Out.Header.Set("Te", "trailers")
			}
		},
		ModifyResponse: func(resp *http.Response) error {
			p.follow(resp, r, c)
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) { p.unanswered(w, r, c, err) },
	}
	proxy.ServeHTTP(w, r)
}

// unanswered tells the caller of a read that the provider did not answer.
func (p *Proxy) unanswered(w http.ResponseWriter, r *http.Request, c call, err error) {
	p.cfg.Log.Warn("read", zap.String("operation", c.op.Name), zap.String("cause", egress.Cause(err)))
	p.answer(w, r, &gate.Refusal{Code: gate.CodeProviderUnreachable, Detail: c.upstream.provider.place() + " did not answer" + p.late(err)})
}

// late says why there is no answer to a read.
func (p *Proxy) late(err error) string {
	_, dial := errors.AsType[*net.OpError](err)
	if timeout, ok := errors.AsType[net.Error](err); ok && !dial && timeout.Timeout() {
		return fmt.Sprintf(" within %s (proxy.call_limit)", p.cfg.CallLimit)
	}
	why := egress.Cause(err)
	return ": " + why + egress.Advice(why)
}

// reads is the transport of the reads that are not bare: pooled, and free to repeat what is safe.
func (u *upstream) reads() http.RoundTripper {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.pooled == nil {
		u.pooled = &http.Transport{
			DialContext: u.dialListening, DisableCompression: true, TLSClientConfig: u.provider.tls(), MaxIdleConnsPerHost: maxIdle,
			IdleConnTimeout: maxIdleAge, ResponseHeaderTimeout: u.limit,
		}
	}
	return unobserved{u.pooled}
}

// listening is a connection whose end only reads report, see fenced.Write.
type listening struct {
	net.Conn
	wrote bool // by the transport's one writer
}

func (u *upstream) dialListening(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := u.readDialer.connect(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &listening{Conn: conn}, nil
}

// Write implements net.Conn.
func (l *listening) Write(b []byte) (int, error) {
	n, err := l.Conn.Write(b)
	if l.wrote && egress.IsHungUp(err) {
		return len(b), nil
	}
	l.wrote = true
	return n, err
}

// unobserved hides a request's context values from the transport, and with
// them the trace by which ReverseProxy would pass informational answers on:
// their hop-by-hop headers are not filtered (golang/go#81320).
type unobserved struct{ inner http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (u unobserved) RoundTrip(r *http.Request) (*http.Response, error) {
	return u.inner.RoundTrip(r.WithContext(valueless{r.Context()}))
}

type valueless struct{ context.Context }

// Value implements context.Context.
func (valueless) Value(any) any { return nil }
