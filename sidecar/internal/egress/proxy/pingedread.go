package proxy

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net"
	"net/http"
	"sync"

	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/errorform"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/http1"
)

const (
	maxResendableBody = 1 << 20
	streamWindow      = 1 << 20 // what the sidecar buffers for each watch of a caller that does not read
)

// pingedTransport carries the reads of one connection of a caller. So a client that reconnects or is restarted
// leaves a dead connection behind, as it does without the sidecar. Its connections close when they are idle.
type pingedTransport struct {
	mu        sync.Mutex
	transport *http.Transport // nil before the first read
	isClosed  bool            // the caller's connection has ended
}

// getOrCreate returns the same transport for all reads.
func (t *pingedTransport) getOrCreate(u *upstream, limits SilenceLimits) *http.Transport {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.transport == nil {
		t.transport = u.newPingedTransport(limits)
	}
	return t.transport
}

// markCallerGone ends the idle connections, which no other caller can use.
func (t *pingedTransport) markCallerGone() {
	t.mu.Lock()
	t.isClosed = true
	t.mu.Unlock()
	t.closeIdleIfUnusable()
}

func (t *pingedTransport) closeIdleIfUnusable() {
	t.mu.Lock()
	transport, isClosed := t.transport, t.isClosed
	t.mu.Unlock()
	if isClosed && transport != nil {
		transport.CloseIdleConnections()
	}
}

type pingedTransportKey struct{}

// needsPings reports whether the caller takes the sidecar for an API server. Other servers may close a
// connection that is pinged so often, as gRPC servers do.
func (c call) needsPings(r *http.Request) bool {
	if c.isFromController {
		return true
	}
	_, intercepted := interceptedConn(r)
	return intercepted && r.ProtoMajor == 2 && c.upstream.provider.Refusals == errorform.Kubernetes
}

// forwardPingedRead aborts the caller's response if the connection to the provider falls silent.
func (p *Proxy) forwardPingedRead(w http.ResponseWriter, r *http.Request, c call, req *http.Request) {
	pinged := r.Context().Value(pingedTransportKey{}).(*pingedTransport)
	transport := pinged.getOrCreate(c.upstream, p.cfg.Silence)
	defer c.upstream.used.addTransport(transport)
	defer pinged.closeIdleIfUnusable()
	if err := setResendableBody(req, r); err != nil {
		p.writeRefusal(w, r, badRequest("read the body: "+err.Error()))
		return
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		p.writeReadFailure(w, r, c, err)
		return
	}
	if err := checkReadStatus(resp.StatusCode); err != nil {
		resp.Body.Close()
		p.writeReadFailure(w, r, c, err)
		return
	}
	p.relayReadResponse(w, r, c, resp, http1.Head{})
}

func checkReadStatus(status int) error {
	if status == http.StatusSwitchingProtocols {
		return errSwitched
	}
	return http1.CheckStatus(status)
}

// setResendableBody buffers a small body, so that net/http can send the request again if the server did not
// begin it before a GOAWAY.
func setResendableBody(req, from *http.Request) error {
	req.ContentLength = from.ContentLength
	if from.ContentLength == 0 {
		return nil
	}
	if from.ContentLength < 0 || from.ContentLength > maxResendableBody {
		req.Body = io.NopCloser(from.Body)
		return nil
	}
	content, err := io.ReadAll(from.Body)
	if err != nil {
		return err
	}
	req.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(content)), nil }
	req.Body, err = req.GetBody()
	return err
}

// newPingedTransport falls back to HTTP/1.1, as client-go does. Then both have only TCP keepalive.
func (u *upstream) newPingedTransport(limits SilenceLimits) *http.Transport {
	t := &http.Transport{
		ForceAttemptHTTP2: true, DisableCompression: true,
		MaxIdleConnsPerHost: maxIdle, IdleConnTimeout: maxIdleAge, ResponseHeaderTimeout: u.readTimeout,
		DialContext: limitDial(u.readDialer.connect),
		HTTP2: &http.HTTP2Config{
			SendPingTimeout:           cmp.Or(limits.PingAfter, defaultPingAfter),
			PingTimeout:               cmp.Or(limits.PingTimeout, defaultPingTimeout),
			MaxReceiveBufferPerStream: streamWindow,
		},
	}
	if u.tls != nil {
		t.DialTLSContext = limitDial(u.tls.wrapDial(u.readDialer.connect, alpnHTTP2, alpnHTTP1))
	}
	return t
}

// limitDial applies dialTimeout. net/http continues a dial after its request has ended.
func limitDial(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		conn, err := dial(ctx, network, address)
		if err != nil && ctx.Err() != nil {
			return nil, &net.OpError{Op: "dial", Net: network, Err: ctx.Err()} // not the timeout of the response
		}
		return conn, err
	}
}
