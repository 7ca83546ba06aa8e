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

// handleRead forwards an operation that changes nothing. Most reads pass in any state of the hold.
// A gated one needs a permit and is cut with the hold.
func (p *Proxy) handleRead(w http.ResponseWriter, r *http.Request, c call) {
	if c.op.Fenced() {
		permit, refused := p.cfg.Gate.Admit(c.key)
		if refused != nil {
			p.rejectRequest(w, r, c, refused)
			return
		}
		defer permit.Done()
		cut, cancel := context.WithCancel(r.Context())
		defer cancel()
		defer p.cfg.Gate.OnCut(c.key, cancel)()
		r = r.WithContext(cut)
	} else if _, refused := p.cfg.Gate.AdmitRead(c.key); refused != nil {
		p.rejectRequest(w, r, c, refused)
		return
	}
	p.forwardRead(w, r, c)
}

// forwardRead sends a request without a permit and without an intent.
func (p *Proxy) forwardRead(w http.ResponseWriter, r *http.Request, c call) {
	p.metrics.reads.Inc()
	if isSimpleRead(r) {
		p.forwardSimpleRead(w, r, c)
	} else {
		p.reverseProxyRead(w, r, c)
	}
}

// reverseProxyRead forwards a read whose body may stream, or that is a gRPC call.
func (p *Proxy) reverseProxyRead(w http.ResponseWriter, r *http.Request, c call) {
	target := c.targetURL(r)
	proxy := &httputil.ReverseProxy{
		Transport:     c.upstream.readTransportFor(r),
		FlushInterval: -1,
		BufferPool:    &p.buffers,
		ErrorLog:      newRedactedLogger(p.cfg.Log),
		Rewrite: func(pr *httputil.ProxyRequest) {
			pr.Out.URL, pr.Out.Host = target, c.hostHeader()
			pr.Out.Header = c.disableCompressionIfInspected(copyEndToEndHeaders(pr.In.Header), r.URL.RawQuery)
			if isGRPC(r) {
				pr.Out.Header.Set("Te", "trailers")
			}
		},
		ModifyResponse: func(resp *http.Response) error {
			p.rewriteLinks(resp, r, c)
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) { p.writeReadFailure(w, r, c, err) },
	}
	proxy.ServeHTTP(w, r)
}

func (p *Proxy) writeReadFailure(w http.ResponseWriter, r *http.Request, c call, err error) {
	p.cfg.Log.Warn("read", zap.String("operation", c.op.Name), zap.String("cause", egress.Cause(err)))
	p.writeRefusal(w, r, &gate.Refusal{Code: gate.CodeProviderUnreachable, Detail: c.upstream.provider.describe() + " did not respond" + p.describeReadError(err)})
}

// describeReadError returns the end of a sentence that says that the provider did not respond.
func (p *Proxy) describeReadError(err error) string {
	_, dial := errors.AsType[*net.OpError](err)
	if timeout, ok := errors.AsType[net.Error](err); ok && !dial && timeout.Timeout() {
		return fmt.Sprintf(" within %s (proxy.call_limit)", p.cfg.CallLimit)
	}
	why := egress.Cause(err)
	return ": " + why + egress.Advice(why)
}

// readTransport serves probes and the reads that are not simple. It pools connections and may retry
// what is safe.
func (u *upstream) readTransport() http.RoundTripper {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.pooled == nil {
		u.pooled = &http.Transport{
			DisableCompression: true, MaxIdleConnsPerHost: maxIdle, IdleConnTimeout: maxIdleAge, ResponseHeaderTimeout: u.readTimeout,
		}
		u.setDial(u.pooled, u.dialHangUpTolerant, alpnHTTP1)
	}
	return untracedTransport{u.pooled}
}

// hangUpTolerantConn reports the provider's close in reads only, see fencedConn.Write.
type hangUpTolerantConn struct {
	net.Conn
	wrote bool // by the transport's one writer
}

func (u *upstream) dialHangUpTolerant(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := u.readDialer.connect(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &hangUpTolerantConn{Conn: conn}, nil
}

// Write implements net.Conn.
func (l *hangUpTolerantConn) Write(b []byte) (int, error) {
	n, err := l.Conn.Write(b)
	if l.wrote && egress.IsHungUp(err) {
		return len(b), nil
	}
	l.wrote = true
	return n, err
}

// untracedTransport hides a request's context values from the transport, and with
// them the trace by which ReverseProxy would pass informational responses on:
// their hop-by-hop headers are not filtered (golang/go#81320).
type untracedTransport struct{ inner http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (u untracedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	return u.inner.RoundTrip(r.WithContext(valuelessContext{r.Context()}))
}

type valuelessContext struct{ context.Context }

// Value implements context.Context.
func (valuelessContext) Value(any) any { return nil }
