package http1

import (
	"context"
	"errors"
	"io"
	"net/http"

	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

// body is the body of a response. Its end is the end of the call.
type body struct {
	conn *Conn
	from io.Reader
	ctx  context.Context
	keep bool  // the response leaves the connection open
	err  error // the error that has ended the call
}

func (b *body) Read(p []byte) (n int, err error) {
	if b.err != nil {
		return 0, b.err
	}
	n, err = b.from.Read(p)
	switch err {
	case nil:
		return n, nil
	case io.EOF:
		b.err = err
		b.conn.finishCall(b.keep)
	default:
		b.err = preferContextError(b.ctx, err)
		b.conn.Abort()
		b.conn.finishCall(false)
	}
	return n, b.err
}

// Close implements io.Closer. Before the end of the body it closes the connection.
func (b *body) Close() error {
	if b.err == nil {
		b.err = http.ErrBodyReadAfterClose
		b.conn.Abort()
		b.conn.finishCall(false)
	}
	return nil
}

// tunnel is the connection after it has switched to another protocol.
type tunnel struct{ c *Conn }

var _ egress.Duplex = tunnel{}

func (t tunnel) Read(p []byte) (int, error) { return t.c.in.Read(p) }

func (t tunnel) Write(p []byte) (int, error) { return t.c.conn.Write(p) }

// CloseWrite ends the half of the client.
func (t tunnel) CloseWrite() error {
	if half, ok := t.c.conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

func (t tunnel) Close() error {
	t.c.unwatch()
	return t.c.Close()
}
