package nodeapi

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/identity"
	"github.com/forgeyard/concurrency/shared/tunnel"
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
		tls: tunnel.OfferDirect(cfg), trustDomain: trustDomain, tunnels: opts, log: log, sessions: sessions, shed: newShedCounter(reg),
		grpc: grpc.NewServer(options...), open: map[*tunnel.Tunnel]struct{}{},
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
