package http1

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

// maxHeaderBytes is the size of the heads of one response, in bytes, as in net/http.
const maxHeaderBytes = 10 << 20

var errLongHead = errors.New("the response header is larger than 10 MiB")

// Socket is a connection without TLS.
type Socket interface {
	net.Conn
	syscall.Conn
}

// Client is what connections share. Set Clock before its first use.
type Client struct {
	Clock   clock.Clock
	writers sync.Pool // of *bufio.Writer
}

// Conn is a connection to a server. It carries one call at a time. Only Close and Abort may be
// called beside another method.
type Conn struct {
	client *Client
	conn   net.Conn
	socket Socket
	source limitedReader
	sink   countingWriter
	in     *bufio.Reader
	head   Head

	uploaded   chan error  // the result of a write that runs beside the read; nil if there is none
	unwatch    func() bool // takes the connection from the context of the call
	isAccepted bool        // the response of the call is a success
	hasStalled bool        // waitForUpload has given up an accepted request
	reusable   bool        // the last call has ended cleanly
}

// NewConn returns a Conn that reads and writes conn. socket is the connection below it, or conn itself.
func (cl *Client) NewConn(conn net.Conn, socket Socket) *Conn {
	c := &Conn{client: cl, conn: conn, socket: socket, source: limitedReader{from: conn}}
	c.sink.to = conn
	c.in = bufio.NewReader(&c.source)
	return c
}

// RoundTrip sends req, and blocks until the head of the response has arrived. The caller must read the
// body to its end or close it. After 101 Switching Protocols the body is the connection. written
// may be nil. It is called when the whole request was written, possibly on another goroutine.
func (c *Conn) RoundTrip(req *http.Request, written func()) (*http.Response, error) {
	ctx := req.Context()
	c.reusable = false
	c.uploaded = nil
	c.hasStalled = false
	c.source = limitedReader{from: c.conn, left: maxHeaderBytes, recorded: c.source.recorded}
	c.unwatch = context.AfterFunc(ctx, c.Abort)
	resp, err := c.sendAndReadHeaders(req, written)
	if err != nil {
		c.Abort()
		c.unwatch()
		return nil, preferContextError(ctx, err)
	}
	c.source.left = math.MaxInt64
	c.isAccepted = resp.StatusCode/100 == 2
	keep := !resp.Close && resp.StatusCode != http.StatusSwitchingProtocols
	switch {
	case isUpgradeResponse(resp):
		resp.Body = tunnel{c}
	case resp.Body == http.NoBody:
		c.finishCall(keep)
	default:
		resp.Body = &body{conn: c, from: resp.Body, ctx: ctx, keep: keep}
	}
	return resp, nil
}

func (c *Conn) sendAndReadHeaders(req *http.Request, written func()) (*http.Response, error) {
	if err := c.startRequest(req, written); err != nil {
		return nil, err
	}
	for {
		resp, err := c.readResponse(req)
		if err != nil {
			return nil, c.explainReadError(err)
		}
		isInterim := resp.StatusCode/100 == 1 && resp.StatusCode != http.StatusSwitchingProtocols
		if !isInterim {
			return resp, CheckStatus(resp.StatusCode)
		}
	}
}

// CheckStatus rejects a status that the parsers of net/http accept, and at which its server panics.
func CheckStatus(status int) error {
	if status < 100 || status > 999 {
		return fmt.Errorf("status %d: must be from 100 to 999", status)
	}
	return nil
}

// explainReadError returns why the head of a response could not be read. The parser takes a head that broke
// off for a malformed one, and a failed upload closes the connection under it.
func (c *Conn) explainReadError(err error) error {
	if c.source.err != nil && !errors.Is(c.source.err, io.EOF) {
		err = c.source.err
	}
	if c.uploaded != nil && errors.Is(err, net.ErrClosed) {
		return cmp.Or(<-c.uploaded, err)
	}
	return err
}

// preferContextError returns the cause of the end of ctx, which closes the connection, or else err.
func preferContextError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func isUpgradeResponse(resp *http.Response) bool {
	return resp.StatusCode == http.StatusSwitchingProtocols && resp.Header.Get("Upgrade") != "" &&
		httpguts.HeaderValuesContainsToken(resp.Header["Connection"], "Upgrade")
}

// finishCall closes the connection, unless keep is set and the whole request was written. If the kernel still sends
// an accepted request, the owner closes it, because that may drop the rest.
func (c *Conn) finishCall(keep bool) {
	isSent := c.uploaded == nil
	if !isSent {
		isSent = c.waitForUpload(keep)
	}
	isAlive := c.unwatch() // false: the context of the call has ended
	if !isAlive || !isSent {
		c.Abort()
		return
	}
	c.reusable = keep
	isStillSending := c.isAccepted && egress.HasUnackedBytes(c.socket)
	if !keep && !isStillSending {
		c.Close()
	}
}

// Abort closes the socket. It never blocks, as the last message of TLS can.
func (c *Conn) Abort() { c.socket.Close() }

// Close closes the connection, and ends a call that runs.
func (c *Conn) Close() error { return c.conn.Close() }

// ReceivedAnyByte reports whether a byte of a response has arrived in the last call.
func (c *Conn) ReceivedAnyByte() bool { return c.source.received }

// HasUploadStalled reports whether the last call has cut a request that the server had accepted, and did not read.
func (c *Conn) HasUploadStalled() bool { return c.hasStalled }

// Reusable reports whether the last call has ended cleanly, and has left the connection open.
func (c *Conn) Reusable() bool { return c.reusable }

// Idle reports whether the connection can carry the next call now: it is Reusable, and the server
// has neither closed it nor sent anything since. It does not block. A socket that the kernel cannot
// be asked about is never idle.
func (c *Conn) Idle() bool {
	return c.reusable && c.isBufferEmpty() && c.isSocketSilent()
}

// isBufferEmpty reports whether nothing is left of what this process has read already, also inside TLS.
func (c *Conn) isBufferEmpty() bool {
	if err := c.conn.SetReadDeadline(time.Unix(1, 0)); err != nil { // in the past, so that Peek does not block
		return false
	}
	_, err := c.in.Peek(1)
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return false
	}
	err = c.conn.SetReadDeadline(time.Time{})
	return err == nil
}

// isSocketSilent reports whether the kernel has received neither data nor the end of the connection.
func (c *Conn) isSocketSilent() bool {
	_, err := egress.PeekSocket(c.socket)
	return errors.Is(err, syscall.EAGAIN)
}

// limitedReader is the connection as one call reads it.
type limitedReader struct {
	from     io.Reader
	left     int64 // bytes that the call may still read
	received bool
	err      error // of the last read

	recording bool // while a head is read
	recorded  []byte
}

func (s *limitedReader) Read(b []byte) (n int, err error) {
	if s.left <= 0 {
		s.err = errLongHead
		return 0, s.err
	}
	n, s.err = s.from.Read(b)
	if s.recording {
		s.recorded = append(s.recorded, b[:n]...)
	}
	s.left -= int64(n)
	s.received = s.received || n > 0
	return n, s.err
}
