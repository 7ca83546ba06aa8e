package nodeapi

import (
	"context"
	"errors"
	"net"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	"github.com/forgeyard/concurrency/authority/store"
)

// Peer is the node at the other end of a tunnel.
type Peer struct {
	Node          string
	Tenants       []string
	Certificate   store.Certificate
	RenewsByToken bool // as in identity.Node
	Remote        connections.Remote
}

// caller is the node as the use cases know it.
func (p Peer) caller() nodes.Caller {
	return nodes.Caller{Node: p.Node, Tenants: p.Tenants, Certificate: p.Certificate, RenewsByToken: p.RenewsByToken}
}

// nodeListener marks each stream's connection with the node behind it.
type nodeListener struct {
	net.Listener
	peer Peer
}

func (l nodeListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return nodeConn{c, l.peer}, nil
}

type nodeConn struct {
	net.Conn
	peer Peer
}

// peerCredentials hand the node of a nodeConn to the handlers. The tunnel has
// done the cryptography.
type peerCredentials struct{}

var (
	_         credentials.TransportCredentials = peerCredentials{}
	errNoNode                                  = errors.New("rpc: connection is not of a tunnel")
)

type peerAuth struct{ peer Peer }

// AuthType implements credentials.AuthInfo.
func (peerAuth) AuthType() string { return "forgeyard-tunnel" }

// ServerHandshake implements credentials.TransportCredentials.
func (peerCredentials) ServerHandshake(c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	n, ok := c.(nodeConn)
	if !ok {
		return nil, nil, errNoNode
	}
	return n, peerAuth{n.peer}, nil
}

// ClientHandshake implements credentials.TransportCredentials.
func (peerCredentials) ClientHandshake(context.Context, string, net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return nil, nil, errNoNode
}

// Info implements credentials.TransportCredentials.
func (peerCredentials) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "forgeyard-tunnel"}
}

// Clone implements credentials.TransportCredentials.
func (c peerCredentials) Clone() credentials.TransportCredentials { return c }

// OverrideServerName implements credentials.TransportCredentials.
func (peerCredentials) OverrideServerName(string) error { return nil }

func peerFromContext(ctx context.Context) (Peer, bool) {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return Peer{}, false
	}
	auth, ok := p.AuthInfo.(peerAuth)
	return auth.peer, ok
}
