package nodeapi

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	"github.com/forgeyard/concurrency/authority/store"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/transport/identity"
	"github.com/forgeyard/concurrency/shared/transport/tunnel"
)

// maxMessage bounds one message of a sidecar, in bytes.
const maxMessage = 2 << 20

// Server accepts sidecars: mutual TLS, one tunnel each, SessionService on
// the streams that they open.
type Server struct {
	tls         *tls.Config
	trustDomain string
	tunnels     tunnel.Options
	log         *zap.Logger
	sessions    *Sessions
	grpc        *grpc.Server

	pending    pendingConns
	handshakes handshakeLimiter
	shed       prometheus.Counter

	mu     sync.Mutex
	open   map[*tunnel.Tunnel]struct{}
	closed bool
	done   sync.WaitGroup
}

// NewServer makes a server over sessions. cfg must demand and verify
// client certificates.
func NewServer(cfg *tls.Config, trustDomain string, opts tunnel.Options, sessions *Sessions, reg prometheus.Registerer, log *zap.Logger) *Server {
	options := append(tunnel.ServerOptions(),
		grpc.Creds(peerCredentials{}), grpc.MaxRecvMsgSize(maxMessage), grpc.MaxConcurrentStreams(16),
		grpc.ConnectionTimeout(10*time.Second))
	s := &Server{
		tls:         tunnel.OfferDirect(cfg),
		trustDomain: trustDomain,
		tunnels:     opts,
		log:         log,
		sessions:    sessions,
		shed:        newShedCounter(reg),
		grpc:        grpc.NewServer(options...),
		open:        map[*tunnel.Tunnel]struct{}{},
	}
	pb.RegisterSessionServiceServer(s.grpc, sessions)
	pb.RegisterHistoryServiceServer(s.grpc, sessions)
	return s
}

// Serve accepts until the listener is closed.
func (s *Server) Serve(l net.Listener) error {
	for {
		raw, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil {
			var temporary interface{ Temporary() bool }
			if errors.As(err, &temporary) && temporary.Temporary() {
				continue
			}
			return err
		}
		s.done.Go(func() { s.serveConn(raw) })
	}
}

// serveConn holds a handshake slot only from the first TLS record to the end of the handshake.
func (s *Server) serveConn(raw net.Conn) {
	if !s.pending.awaitFirstRecord(raw) {
		raw.Close()
		return
	}
	if !s.handshakes.tryAcquireSlot(raw) {
		raw.Close()
		s.shed.Inc()
		return
	}
	t, err := tunnel.Accept(context.Background(), tls.Server(raw, s.tls), s.tunnels)
	if !s.handshakes.releaseSlot(raw) {
		s.shed.Inc()
	}
	if err != nil {
		s.log.Info("tunnel refused", zap.Stringer("remote", raw.RemoteAddr()), zap.Error(err))
		return
	}
	defer t.Close()
	node, err := identity.NodeOf(t.Peer(), s.trustDomain)
	if err != nil {
		s.log.Warn("tunnel refused", zap.Stringer("remote", raw.RemoteAddr()), zap.Error(err))
		return
	}
	if !s.trackTunnel(t) {
		return
	}
	defer s.untrackTunnel(t)
	r := newRemote(t)
	defer r.Close()
	s.log.Info("node connected", zap.String("node", node.Name), zap.Stringer("remote", raw.RemoteAddr()))
	s.serveCalls(t, Peer{Node: node.Name, Tenants: node.Tenants, Certificate: nodes.CertificateOf(t.Peer()), RenewsByToken: node.RenewsByToken, Remote: r})
	s.log.Info("node disconnected", zap.String("node", node.Name))
}

// serveCalls returns when the tunnel has ended.
func (s *Server) serveCalls(t *tunnel.Tunnel, node Peer) {
	if t.IsDirect() {
		session, err := tunnel.AcceptDirect[pb.OpenResponse, pb.OpenRequest](t, maxMessage)
		if err != nil {
			return
		}
		ctx, cancel := context.WithCancel(peer.NewContext(context.Background(), &peer.Peer{Addr: t.RemoteAddr(), AuthInfo: peerAuth{node}}))
		defer cancel()
		go func() { session.End(s.sessions.serveSession(ctx, session)) }() // Close waits for it only within its timeout
	}
	_ = s.grpc.Serve(nodeListener{t.Listener(), node})
}

func (s *Server) trackTunnel(t *tunnel.Tunnel) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	s.open[t] = struct{}{}
	return true
}

func (s *Server) untrackTunnel(t *tunnel.Tunnel) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, t)
}

// Close responds to outstanding requests, within ctx, and closes every tunnel. The listener must be
// closed before. A session on gRPC can lose its last responses, and retries those requests.
func (s *Server) Close(ctx context.Context) {
	s.pending.closeAll()
	s.sessions.Shutdown(ctx)
	s.mu.Lock()
	s.closed = true
	for t := range s.open {
		t.Close()
	}
	s.mu.Unlock()
	s.grpc.Stop()
	s.done.Wait()
}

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

// maxHandshakes bounds concurrent handshakes. After an outage all sidecars connect at once: the
// excess is rejected cheaply and retries with jitter, so that the rest does not time out (FC-41).
const maxHandshakes = 256

// handshakeLimiter has the connections whose handshake is running, oldest first. When all slots are
// taken, an address with many loses one to an address with fewer.
type handshakeLimiter struct {
	mu    sync.Mutex
	conns []handshake
}

type handshake struct {
	net.Conn
	from string
}

// tryAcquireSlot closes the connection whose slot it takes, if there is one.
func (h *handshakeLimiter) tryAcquireSlot(c net.Conn) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	from := sourceNetwork(c.RemoteAddr())
	if len(h.conns) >= maxHandshakes {
		i := h.findEvictable(from)
		if i < 0 {
			return false
		}
		h.conns[i].Close()
		h.conns = slices.Delete(h.conns, i, i+1)
	}
	h.conns = append(h.conns, handshake{c, from})
	return true
}

// findEvictable returns the index of the oldest handshake of the address that has the most, or -1
// if that address would then have fewer than from.
func (h *handshakeLimiter) findEvictable(from string) int {
	has := map[string]int{}
	for _, c := range h.conns {
		has[c.from]++
	}
	most := 0
	for i, c := range h.conns {
		if has[c.from] > has[h.conns[most].from] {
			most = i
		}
	}
	if has[h.conns[most].from] <= has[from]+1 {
		return -1
	}
	return most
}

// releaseSlot returns false if the connection was evicted.
func (h *handshakeLimiter) releaseSlot(c net.Conn) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	i := slices.IndexFunc(h.conns, func(other handshake) bool { return other.Conn == c })
	if i >= 0 {
		h.conns = slices.Delete(h.conns, i, i+1)
	}
	return i >= 0
}

// sourceNetwork returns the address of a caller without its port. Of an IPv6 address it returns the first
// 64 bits, because a machine can use all addresses that begin with them.
func sourceNetwork(a net.Addr) string {
	at, err := netip.ParseAddrPort(a.String())
	if err != nil {
		return a.String()
	}
	ip := at.Addr().Unmap()
	if ip.Is4() {
		return ip.String()
	}
	prefix, _ := ip.WithZone("").Prefix(64) // fails for other lengths only
	return prefix.String()
}

// Bounds of connections that have not sent their first TLS record. They cost little and take no
// handshake slot from sidecars, which send the whole record at once.
const (
	maxPendingConns    = 1024
	firstRecordTimeout = 5 * time.Second
)

// pendingConns have not sent their first TLS record yet, oldest first. When there are too many, the
// oldest is closed.
type pendingConns struct {
	mu     sync.Mutex
	conns  []net.Conn
	closed bool
}

// awaitFirstRecord reports whether the record arrived in time. It does not consume it.
func (s *pendingConns) awaitFirstRecord(c net.Conn) bool {
	if !s.add(c) {
		return false
	}
	defer s.remove(c)
	socket, ok := c.(syscall.Conn)
	if !ok {
		return true
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return false
	}
	_ = c.SetReadDeadline(clock.System().Now().Add(firstRecordTimeout)) // a closed connection needs none
	arrived := false
	err = raw.Read(func(fd uintptr) (done bool) {
		arrived, done = peekFirstRecord(int(fd))
		return done
	})
	_ = c.SetReadDeadline(time.Time{}) // as above
	if err != nil {
		// If this machine was paused, the record may have arrived all the same.
		_ = raw.Control(func(fd uintptr) { arrived, _ = peekFirstRecord(int(fd)) }) // a closed connection has none
	}
	return arrived
}

// recordHeaderLen is the length of the header of a TLS record: type, version, length.
const recordHeaderLen = 5

// peekFirstRecord reports whether the first TLS record has arrived whole, and whether there is nothing more
// to wait for. Anything but a handshake counts as whole, because the TLS server refuses it at once.
func peekFirstRecord(fd int) (arrived, done bool) {
	header := make([]byte, recordHeaderLen)
	switch n, _, err := unix.Recvfrom(fd, header, unix.MSG_PEEK); {
	case err == unix.EAGAIN || err == unix.EINTR:
		return false, false
	case err != nil || n == 0:
		return false, true
	case n < recordHeaderLen:
		return false, false
	case header[0] != 22: // handshake
		return true, true
	}
	record := make([]byte, recordHeaderLen+int(binary.BigEndian.Uint16(header[3:])))
	n, _, err := unix.Recvfrom(fd, record, unix.MSG_PEEK)
	arrived = err == nil && n == len(record)
	return arrived, arrived || err != nil
}

func (s *pendingConns) add(c net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	s.conns = append(s.conns, c)
	if len(s.conns) > maxPendingConns {
		s.conns[0].Close()
		s.conns = slices.Delete(s.conns, 0, 1)
	}
	return true
}

func (s *pendingConns) remove(c net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.Index(s.conns, c); i >= 0 {
		s.conns = slices.Delete(s.conns, i, i+1)
	}
}

// closeAll also rejects later connections.
func (s *pendingConns) closeAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, c := range s.conns {
		c.Close()
	}
}
