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

	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/httptunnel"
	"github.com/forgeyard/concurrency/sidecar/ownership"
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

// Read does not fill the buffer again, because nobody who polls the socket would see that data.
func (a bufferedConn) Read(b []byte) (int, error) {
	if a.read.Buffered() > 0 {
		return a.read.Read(b)
	}
	return a.tcpConn.Read(b)
}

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

// selectTarget sets the provider for the target of a CONNECT request.
func (w *destination) selectTarget(target string) *gate.Refusal {
	host, port, err := parseConnectTarget(target)
	if err != nil {
		return &gate.Refusal{Code: gate.CodeBadRequest, Detail: fmt.Sprintf("CONNECT %q: %v", target, err)}
	}
	w.address = net.JoinHostPort(host, strconv.Itoa(port))
	holds := []ownership.Term{w.hold}
	matches := w.targets.listMatches(holds, []string{host}, port)
	if !slices.ContainsFunc(matches, match.isOwn) {
		return &gate.Refusal{Code: gate.CodeRouteDenied, Detail: "CONNECT " + w.address + ": no configured provider with this address is allowed for the scope"}
	}
	stated := chooseAmong(matches, holds, host, port)
	readings := []reading{stated}
	if stated.dest.provider.isPattern() {
		readings = w.tables.addresses.addAddressReadings(readings, holds, host, port)
		if w.targets != w.tables.named { // a pattern does not lead past a provider that lists the host, whatever its scheme
			readings = slices.Insert(readings, 1, w.tables.named.chooseProvider(holds, []string{host}, port))
		}
	}
	strictest := findStrictest(readings)
	w.provider, w.peers = stated.dest.provider, stated.dest.peers
	w.provider.ReadOnly = strictest.dest.provider.ReadOnly
	return strictest.refused
}

// dialRefusal tells the caller why a dial failed.
func (w destination) dialRefusal(err error) *gate.Refusal {
	if refused, ok := errors.AsType[*gate.Refusal](err); ok {
		return refused
	}
	cause := egress.Cause(err)
	return &gate.Refusal{Code: gate.CodeProviderUnreachable, Detail: "nothing was sent to provider " + w.provider.Name + " at " + w.address + ": " + cause + egress.Advice(err)}
}
