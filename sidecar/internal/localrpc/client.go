package localrpc

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Config of a Client. Every field is needed.
type Config struct {
	Dial      func(context.Context) (net.Conn, error)
	MaxAnswer int // in bytes
	// Traceparent returns what the server's Context gets for a call.
	Traceparent func(context.Context) string
	// Fallback makes the connection for a server without this protocol, and for calls with options.
	Fallback func() (*grpc.ClientConn, error)
}

// Client connects with its first call, and again after its connection has ended. It is safe for
// concurrent use.
type Client struct {
	cfg  Config
	life context.Context
	stop context.CancelFunc

	mu       sync.Mutex
	current  *connectAttempt
	fallback *grpc.ClientConn
}

var _ grpc.ClientConnInterface = (*Client)(nil)

// connectAttempt is one time that a Client connects.
type connectAttempt struct {
	done chan struct{}
	conn *clientConn
	err  error
}

func closedError() error { return status.Error(codes.Canceled, "the client was closed") }

// NewClient does not connect.
func NewClient(cfg Config) *Client {
	c := &Client{cfg: cfg}
	c.life, c.stop = context.WithCancel(context.Background())
	return c
}

func (c *Client) Closed() bool { return c.life.Err() != nil }

// Close ends every call, and returns when the connection is closed.
func (c *Client) Close() error {
	c.stop()
	c.mu.Lock()
	a, fallback := c.current, c.fallback
	c.mu.Unlock()
	if a != nil {
		<-a.done
		if a.conn != nil {
			a.conn.closeWithError(closedError())
		}
	}
	if fallback != nil {
		return fallback.Close()
	}
	return nil
}

func (c *Client) Invoke(ctx context.Context, method string, request, response any, opts ...grpc.CallOption) error {
	conn, fallback, err := c.chooseConnOrFallback(ctx, opts)
	switch {
	case err != nil:
		return err
	case fallback != nil:
		return fallback.Invoke(ctx, method, request, response, opts...)
	}
	call := conn.newCall(ctx, method, c.cfg.Traceparent(ctx))
	if err := call.sendOpenFrame(request); err != nil {
		return err
	}
	return call.RecvMsg(response)
}

func (c *Client) NewStream(ctx context.Context, d *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	conn, fallback, err := c.chooseConnOrFallback(ctx, opts)
	switch {
	case err != nil:
		return nil, err
	case fallback != nil:
		return fallback.NewStream(ctx, d, method, opts...)
	}
	return conn.newCall(ctx, method, c.cfg.Traceparent(ctx)), nil
}

// chooseConnOrFallback returns one of the two connections. Generated code gives every call one option.
func (c *Client) chooseConnOrFallback(ctx context.Context, opts []grpc.CallOption) (conn *clientConn, _ *grpc.ClientConn, err error) {
	if len(opts) <= 1 {
		if conn, err = c.getOrDialConn(ctx); !errors.Is(err, errOlderServer) {
			return conn, nil, err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.Closed() {
		return nil, nil, closedError()
	}
	if c.fallback == nil {
		if c.fallback, err = c.cfg.Fallback(); err != nil {
			return nil, nil, err
		}
	}
	return nil, c.fallback, nil
}

func (c *Client) getOrDialConn(ctx context.Context) (*clientConn, error) {
	c.mu.Lock()
	if c.Closed() {
		c.mu.Unlock()
		return nil, closedError()
	}
	if c.current == nil || c.current.needsReconnect() {
		c.current = &connectAttempt{done: make(chan struct{})}
		go c.connect(c.current)
	}
	a := c.current
	c.mu.Unlock()
	select {
	case <-a.done:
		return a.conn, a.err
	case <-ctx.Done():
		return nil, status.FromContextError(ctx.Err()).Err()
	}
}

// needsReconnect reports whether the next call has to connect. A client stays with the fallback, which can
// reach a newer server too.
func (a *connectAttempt) needsReconnect() bool {
	select {
	case <-a.done:
		return a.err != errOlderServer && (a.err != nil || a.conn.isClosed())
	default:
		return false
	}
}

// connectTimeout is for a server that a busy machine keeps waiting. One that is dead refuses at once.
const connectTimeout = 20 * time.Second

func (c *Client) connect(a *connectAttempt) {
	defer close(a.done)
	ctx, cancel := context.WithTimeout(c.life, connectTimeout)
	defer cancel()
	conn, in, err := c.dialAndUpgrade(ctx)
	switch {
	case err == nil:
		a.conn = newClientConn(conn, in, c.cfg.MaxAnswer)
	case err == errOlderServer:
		a.err = err
	case c.Closed():
		a.err = closedError()
	default:
		a.err = status.Error(codes.Unavailable, err.Error())
	}
}
