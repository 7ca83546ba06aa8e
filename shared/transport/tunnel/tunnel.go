package tunnel

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/hashicorp/yamux"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/transport/lookup"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// Options bound how long a tunnel waits. Zero fields take the defaults.
type Options struct {
	KeepAlive        time.Duration // of silence, before the peer is probed; default 5 s
	WriteTimeout     time.Duration // for a write or a probe to get through; default 5 s
	HandshakeTimeout time.Duration // for TCP and TLS, without the lookup of a name; default 5 s
	Logger           *zap.Logger
	// Dialer opens the TCP connection of Dial; default: one that waits for each lookup.
	Dialer interface {
		DialContext(ctx context.Context, network, address string) (net.Conn, error)
	}
}

func (o Options) withDefaults() Options {
	orDefault := func(d *time.Duration) {
		if *d == 0 {
			*d = 5 * time.Second
		}
	}
	orDefault(&o.KeepAlive)
	orDefault(&o.WriteTimeout)
	orDefault(&o.HandshakeTimeout)
	if o.Logger == nil {
		o.Logger = zap.NewNop()
	}
	if o.Dialer == nil {
		o.Dialer = lookup.Dialer{}
	}
	return o
}

// ErrNoCertificate says that the peer showed none.
var ErrNoCertificate = errors.New("tunnel: peer has no certificate")

// Tunnel is one live connection.
type Tunnel struct {
	session      *yamux.Session
	peer         *x509.Certificate
	remote       net.Addr
	direct       bool
	writeTimeout time.Duration
}

// Dial connects to addr as the dialling end. The context bounds connecting and
// the handshake, not the life of the tunnel.
func Dial(ctx context.Context, addr string, tlsConfig *tls.Config, opts Options) (*Tunnel, error) {
	opts = opts.withDefaults()
	ctx, cancel := lookup.WithTimeout(ctx, opts.HandshakeTimeout)
	defer cancel()
	raw, err := opts.Dialer.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("dial authority: %w", err)
	}
	conn := tls.Client(raw, tlsConfig)
	peer, err := handshake(ctx, conn)
	if err != nil {
		raw.Close()
		return nil, fmt.Errorf("dial authority %s: %w", addr, err)
	}
	return newMultiplexedTunnel(conn, yamux.Client, peer, opts)
}

// Accept takes a connection of a TLS listener whose handshake has not run yet.
// On error it closes the connection.
func Accept(ctx context.Context, raw net.Conn, opts Options) (*Tunnel, error) {
	opts = opts.withDefaults()
	conn, ok := raw.(*tls.Conn)
	if !ok {
		raw.Close()
		return nil, errors.New("tunnel: accept: not a TLS connection")
	}
	ctx, cancel := context.WithTimeout(ctx, opts.HandshakeTimeout)
	defer cancel()
	peer, err := handshake(ctx, conn)
	if err != nil {
		raw.Close()
		return nil, fmt.Errorf("accept tunnel from %s: %w", raw.RemoteAddr(), err)
	}
	return newMultiplexedTunnel(conn, yamux.Server, peer, opts)
}

func handshake(ctx context.Context, conn *tls.Conn) (*x509.Certificate, error) {
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("TLS handshake: %w", err)
	}
	chain := conn.ConnectionState().PeerCertificates
	if len(chain) == 0 {
		return nil, ErrNoCertificate
	}
	return chain[0], nil
}

func newMultiplexedTunnel(conn *tls.Conn, start func(io.ReadWriteCloser, *yamux.Config) (*yamux.Session, error), peer *x509.Certificate, opts Options) (*Tunnel, error) {
	framed := newFramedConn(conn, clock.System())
	session, err := start(framed, newYamuxConfig(opts))
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("start multiplexer: %w", err)
	}
	t := &Tunnel{session: session, peer: peer, remote: conn.RemoteAddr(), writeTimeout: opts.WriteTimeout}
	t.direct = conn.ConnectionState().NegotiatedProtocol == directProtocol
	clock.Repeat(framed.clock, opts.KeepAlive, func() time.Duration { return t.pingIfSilent(framed, opts) })
	return t, nil
}

// pingIfSilent closes the tunnel if the peer has been silent and does not respond to a ping. It
// returns the time until the next probe, or zero when the tunnel has ended. yamux would ping an
// active peer too.
func (t *Tunnel) pingIfSilent(conn *framedConn, opts Options) time.Duration {
	if t.session.IsClosed() {
		return 0
	}
	if left := opts.KeepAlive - conn.timeSinceLastRead(); left > 0 {
		return left
	}
	if _, err := t.session.Ping(); err != nil {
		if !t.session.IsClosed() {
			opts.Logger.Info("tunnel closed: the peer does not respond", zap.Stringer("remote", t.remote), zap.Error(err))
		}
		t.Close()
		return 0
	}
	return opts.KeepAlive
}

// newYamuxConfig keeps the memory of an idle tunnel small: there are thousands
// of them on one authority, each with a few short streams.
func newYamuxConfig(opts Options) *yamux.Config {
	cfg := yamux.DefaultConfig()
	cfg.AcceptBacklog = 16
	cfg.EnableKeepAlive = false // pingIfSilent does that
	cfg.MaxStreamWindowSize = window
	cfg.ConnectionWriteTimeout = opts.WriteTimeout
	cfg.StreamOpenTimeout = opts.WriteTimeout
	cfg.StreamCloseTimeout = opts.WriteTimeout
	cfg.Logger = zap.NewStdLog(opts.Logger.Named("tunnel").WithOptions(zap.IncreaseLevel(zap.ErrorLevel)))
	cfg.LogOutput = nil
	return cfg
}

// Sizes for one stream, in bytes.
const (
	readBuffer  = 512      // gRPC keeps it for good, and yamux has the data in memory already
	writeBuffer = 16 << 10 // gRPC borrows it while it writes
	// window is that of yamux and of gRPC. If gRPC may adapt its own, it sends a ping after nearly
	// every message.
	window = 256 << 10
)

// ClientConn speaks gRPC on streams that this end opens. Closing it does not
// close the tunnel.
func (t *Tunnel) ClientConn(opts ...grpc.DialOption) (*grpc.ClientConn, error) {
	opts = append([]grpc.DialOption{
		grpc.WithTransportCredentials(insecure.NewCredentials()), // the tunnel is TLS already
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return t.session.Open() }),
		grpc.WithReadBufferSize(readBuffer), grpc.WithWriteBufferSize(writeBuffer),
		grpc.WithStaticStreamWindowSize(window), grpc.WithStaticConnWindowSize(window),
		grpc.WithDisableRetry(), grpc.WithDisableServiceConfig(),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(wire.MaxAnswer)),
	}, opts...)
	cc, err := grpc.NewClient("passthrough:///tunnel", opts...)
	if err != nil {
		return nil, fmt.Errorf("open client on tunnel: %w", err)
	}
	return cc, nil
}

// ServerOptions are what a gRPC server on a tunnel's listener should be made
// with.
func ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ReadBufferSize(readBuffer), grpc.WriteBufferSize(writeBuffer),
		grpc.StaticStreamWindowSize(window), grpc.StaticConnWindowSize(window),
	}
}

// Listener yields the streams that the peer opens. Closing it closes the
// tunnel.
func (t *Tunnel) Listener() net.Listener { return listener{t} }

type listener struct{ t *Tunnel }

func (l listener) Accept() (net.Conn, error) {
	stream, err := l.t.session.Accept()
	if errors.Is(err, yamux.ErrSessionShutdown) || errors.Is(err, io.EOF) {
		return nil, net.ErrClosed
	}
	return stream, err
}

func (l listener) Close() error { return l.t.Close() }

func (l listener) Addr() net.Addr { return l.t.session.Addr() }

// Peer is the verified certificate of the other end.
func (t *Tunnel) Peer() *x509.Certificate { return t.peer }

// RemoteAddr is the address of the other end.
func (t *Tunnel) RemoteAddr() net.Addr { return t.remote }

// Done is closed when the tunnel has ended.
func (t *Tunnel) Done() <-chan struct{} { return t.session.CloseChan() }

// Close ends the tunnel and every stream on it.
func (t *Tunnel) Close() error { return t.session.Close() }
