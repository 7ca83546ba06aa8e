package forward

import (
	"bufio"
	"net"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// ConnectTarget is the provider for a CONNECT request that was read at a fixed address.
type ConnectTarget struct {
	Provider    string
	Host        string
	Intercepted bool // it is an HTTP provider, which ServeConnect does not take

	dest destination
}

// FindConnectTarget finds host:port among the providers that a scope may use.
func (f *Forwarder) FindConnectTarget(s scope.Scope, target string) (ConnectTarget, *gate.Refusal) {
	w := f.first.newProxyDestination(f.first.forConnect)
	w.hold.Scope, w.isConnect = s, true
	if refused := w.selectTarget(target); refused != nil {
		return ConnectTarget{}, refused
	}
	host, _, _ := net.SplitHostPort(w.address) // selectTarget has joined it
	return ConnectTarget{Provider: w.provider.Name, Host: host, Intercepted: w.provider.Take != nil, dest: w}, nil
}

// RecordConnectRefusal logs and counts a connection that the caller of FindConnectTarget has rejected.
func (f *Forwarder) RecordConnectRefusal(to ConnectTarget, why *gate.Refusal) {
	f.effects.Refuse(to.dest.newConnectEffect(), why)
}

// ServeConnect responds to the CONNECT request, and forwards the connection as one effect of the hold.
// It reads from read, closes the connection in the end, and does not block.
func (f *Forwarder) ServeConnect(to ConnectTarget, key ownership.Key, caller *net.TCPConn, read *bufio.Reader) {
	to.dest.hold.Key, to.dest.hold.UID = key, f.cfg.Gate.Term(key).UID
	f.serveInBackground(bufferedConn{tcpConn: caller, read: read}, to.dest)
}
