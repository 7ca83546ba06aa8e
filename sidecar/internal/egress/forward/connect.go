package forward

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/forgeyard/concurrency/shared/plaintext"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/httptunnel"
)

// ProxyName is the name under which a holder finds the address for CONNECT
// requests: what HTTPS_PROXY is set to.
const ProxyName = httptunnel.AddressName

// Limits of the head of a CONNECT request.
const (
	headTimeout = 10 * time.Second
	headBytes   = 64 << 10
)

// bufferedConn is a caller that has sent a CONNECT request, and possibly data after it.
type bufferedConn struct {
	tcpConn
	read *bufio.Reader
}

func (a bufferedConn) Read(b []byte) (int, error) { return a.read.Read(b) }

// readConnectRequest also finds the provider that the request is for.
func (w destination) readConnectRequest(caller tcpConn, deadline time.Time) (bufferedConn, destination, *gate.Refusal) {
	w.isConnect = true
	head := &io.LimitedReader{R: caller, N: headBytes}
	c := bufferedConn{tcpConn: caller, read: bufio.NewReader(head)}
	_ = caller.SetReadDeadline(deadline) // a closed connection needs none
	r, err := http.ReadRequest(c.read)
	if err != nil {
		return c, w, &gate.Refusal{Code: gate.CodeBadRequest, Detail: "no HTTP request was received: " + egress.Cause(err)}
	}
	head.N = math.MaxInt64
	_ = caller.SetReadDeadline(time.Time{})
	if r.Method != http.MethodConnect {
		return c, w, &gate.Refusal{Code: gate.CodeBadRequest, Detail: "method " + r.Method + ": this address accepts only CONNECT; for http:// use the base URL"}
	}
	refused := w.selectTarget(r.RequestURI)
	return c, w, refused
}

// selectTarget sets the provider for the target of a CONNECT request. A pattern comes last, so that it never
// takes a connection past the checks of a provider with that very name.
func (w *destination) selectTarget(target string) *gate.Refusal {
	host, port, err := parseConnectTarget(target)
	if err != nil {
		return &gate.Refusal{Code: gate.CodeBadRequest, Detail: fmt.Sprintf("CONNECT %q: %v", target, err)}
	}
	w.address = net.JoinHostPort(host, strconv.Itoa(port))
	i := slices.IndexFunc(w.targets, func(p Provider) bool { return p.matchesConnectTarget(host, port) })
	if i < 0 {
		return &gate.Refusal{Code: gate.CodeRouteDenied, Detail: "CONNECT " + w.address + ": no configured provider with this address is allowed for the scope"}
	}
	p := w.targets[i]
	w.provider, w.networks, w.take, w.httpProxy = p.Name, p.Networks, p.Take, p.HTTPProxy
	w.anyAddress, w.isReadOnly, w.isByPattern = p.anyAddress, p.ReadOnly, p.isPattern()
	w.isByAnyHost = p.isAnyHost()
	if refused := w.checkNotOfOtherScopes(host, port); refused != nil {
		return refused
	}
	return p.checkMayPassUnread()
}

// checkNotOfOtherScopes keeps a wide pattern from leading a job of staging to a host that is listed for prod
// alone, by its name or by a narrower pattern.
func (w destination) checkNotOfOtherScopes(host string, port int) *gate.Refusal {
	_, own := findNarrowest(w.targets, host, port)
	other, theirs := findNarrowest(w.others, host, port)
	if theirs <= own {
		return nil
	}
	return &gate.Refusal{Code: gate.CodeWrongScope, Detail: fmt.Sprintf("provider %q: is not for %s", other.Name, w.scope)}
}

// acknowledgeConnect does nothing for a connection without CONNECT.
func (w destination) acknowledgeConnect(caller socketConn) {
	if w.isConnect {
		_, _ = io.WriteString(caller, "HTTP/1.1 200 Connection established\r\n"+w.formatFencingHeader()+"\r\n") // a caller that has disconnected ends its half
	}
}

// rejectCaller sends the reason in response to CONNECT, and resets other connections.
func (w destination) rejectCaller(caller socketConn, why *gate.Refusal) {
	if !w.isConnect {
		egress.ResetConn(caller)
		return
	}
	disableResetOnClose(caller) // or the reason would not arrive
	status, detail := why.Code.Status(), plaintext.Visible(why.Detail)
	_, _ = fmt.Fprintf(caller, "HTTP/1.1 %d %s\r\nForgeyard-Refusal: %s\r\nContent-Type: text/plain\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s\n",
		status, http.StatusText(status), why.Code, len(detail)+1, detail) // the caller may have disconnected
	caller.Close()
}

// dialRefusal tells the caller why a dial failed.
func (w destination) dialRefusal(err error) *gate.Refusal {
	var refused *gate.Refusal
	if errors.As(err, &refused) {
		return refused
	}
	cause := egress.Cause(err)
	return &gate.Refusal{Code: gate.CodeProviderUnreachable, Detail: "nothing was sent to provider " + w.provider + " at " + w.address + ": " + cause + egress.Advice(err)}
}
