package forward

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/forgeyard/concurrency/shared/plaintext"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

// ProxyName is the name under which a holder finds the address for CONNECT
// requests: what HTTPS_PROXY is set to.
const ProxyName = "https_proxy"

// Limits of the head of a CONNECT request.
const (
	headTimeout = 10 * time.Second
	headBytes   = 64 << 10
)

// asking is a caller that has sent a CONNECT request, and maybe more behind it.
type asking struct {
	*net.TCPConn
	read *bufio.Reader
}

// Read implements io.Reader.
func (a asking) Read(b []byte) (int, error) { return a.read.Read(b) }

// target reads a CONNECT request, and finds the provider that it is for.
func (w way) target(caller *net.TCPConn, now time.Time) (asking, way, *gate.Refusal) {
	w.answers = true
	head := &io.LimitedReader{R: caller, N: headBytes}
	c := asking{TCPConn: caller, read: bufio.NewReader(head)}
	_ = caller.SetReadDeadline(now.Add(headTimeout)) // a closed connection needs none
	r, err := http.ReadRequest(c.read)
	if err != nil {
		return c, w, &gate.Refusal{Code: gate.CodeBadRequest, Detail: "no HTTP request was received: " + egress.Cause(err)}
	}
	head.N = math.MaxInt64
	_ = caller.SetReadDeadline(time.Time{})
	if r.Method != http.MethodConnect {
		return c, w, &gate.Refusal{Code: gate.CodeBadRequest, Detail: "method " + r.Method + ": this address accepts only CONNECT; for http:// use the base URL"}
	}
	host, port, err := canonical(r.RequestURI)
	if err != nil {
		return c, w, &gate.Refusal{Code: gate.CodeBadRequest, Detail: fmt.Sprintf("CONNECT %q: %v", r.RequestURI, err)}
	}
	w.address = net.JoinHostPort(host, strconv.Itoa(port))
	for _, p := range w.targets {
		if p.takes(host, port) {
			w.provider, w.networks, w.take = p.Name, p.Networks, p.Take
			return c, w, nil
		}
	}
	return c, w, &gate.Refusal{Code: gate.CodeRouteDenied, Detail: "CONNECT " + w.address + ": no configured provider with this address is allowed for the scope"}
}

// welcome answers a CONNECT request.
func (w way) welcome(caller conn) {
	if w.answers {
		_, _ = io.WriteString(caller, "HTTP/1.1 200 Connection established\r\n\r\n") // a caller that has disconnected ends its half
	}
}

// deny refuses a connection. A CONNECT request gets the reason, and other connections are reset.
func (w way) deny(caller conn, why *gate.Refusal) {
	if !w.answers {
		reset(caller)
		return
	}
	orderly(caller) // or the reason would not arrive
	status, detail := why.Code.Status(), plaintext.Visible(why.Detail)
	_, _ = fmt.Fprintf(caller, "HTTP/1.1 %d %s\r\nForgeyard-Refusal: %s\r\nContent-Type: text/plain\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s\n",
		status, http.StatusText(status), why.Code, len(detail)+1, detail) // the caller may have disconnected
	caller.Close()
}

// unreachable is why a dial failed, for the caller.
func (w way) unreachable(err error) *gate.Refusal {
	var refused *gate.Refusal
	if errors.As(err, &refused) {
		return refused
	}
	cause := egress.Cause(err)
	return &gate.Refusal{Code: gate.CodeProviderUnreachable, Detail: "nothing was sent to provider " + w.provider + " at " + w.address + ": " + cause + egress.Advice(cause)}
}
