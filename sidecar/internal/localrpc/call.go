package localrpc

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"sync"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// clientConn is one connection of a Client.
type clientConn struct {
	conn net.Conn
	out  *sender

	mu    sync.Mutex // of the calls too
	last  uint32
	calls map[uint32]*clientCall
	err   error // why it has ended
}

func newClientConn(conn net.Conn, in *bufio.Reader, limit int) *clientConn {
	c := &clientConn{conn: conn, out: newSender(conn), calls: map[uint32]*clientCall{}}
	go c.readLoop(in, limit)
	return c
}

func (c *clientConn) readLoop(in *bufio.Reader, limit int) {
	for {
		f, err := readFrame(in, limit)
		_, large := errors.AsType[errTooLarge](err)
		if err != nil && !large {
			c.closeWithError(status.Errorf(codes.Unavailable, "the connection has ended: %v", err))
			return
		}
		c.mu.Lock()
		if call := c.calls[f.call]; call != nil && large {
			call.cancelLocked(status.Error(codes.ResourceExhausted, err.Error()))
		} else if call != nil {
			call.handleFrameLocked(f)
		}
		c.mu.Unlock()
	}
}

func (c *clientConn) closeWithError(why error) {
	c.conn.Close()
	c.out.frames.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err == nil {
		c.err = why
	}
	for _, call := range c.calls {
		call.finishLocked(c.err)
	}
}

func (c *clientConn) isClosed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err != nil
}

// maxUnread is how many messages of a stream wait for their caller. Older ones are dropped.
const maxUnread = 16

// clientCall implements grpc.ClientStream.
type clientCall struct {
	noMetadata
	conn           *clientConn
	ctx            context.Context
	method, parent string
	number         uint32
	changed        chan struct{}
	unwatch        func() bool // of a stream

	unread [][]byte
	err    error // why it has ended; io.EOF: cleanly
}

func (c *clientConn) newCall(ctx context.Context, method, traceparent string) *clientCall {
	return &clientCall{conn: c, ctx: ctx, method: method, parent: traceparent, changed: make(chan struct{}, 1)}
}

// sendOpenFrame waits while the server does not read. A call that gives up meanwhile queues nothing.
func (c *clientCall) sendOpenFrame(request any) error {
	c.conn.out.waitForBufferSpace(c.ctx)
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	c.err = c.conn.err
	if c.err != nil {
		return c.err
	}
	if c.ctx.Err() != nil {
		c.err = status.FromContextError(c.ctx.Err()).Err()
		return c.err
	}
	for c.conn.last++; c.conn.calls[c.conn.last] != nil; { // the numbers have wrapped around
		c.conn.last++
	}
	f, err := encodeFrame(c.conn.last, frameOpen, request.(proto.Message), c.method, c.parent)
	if err != nil {
		c.err = status.Errorf(codes.Internal, "write the request: %v", err)
		return c.err
	}
	c.number, c.conn.calls[c.conn.last] = c.conn.last, c
	c.conn.out.enqueueFrame(f)
	return nil
}

// SendMsg implements grpc.ClientStream. The server learns that the context has ended also if nobody
// reads the stream.
func (c *clientCall) SendMsg(request any) error {
	if c.sendOpenFrame(request) != nil {
		return nil // RecvMsg says why
	}
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	if c.err == nil {
		c.unwatch = context.AfterFunc(c.ctx, c.cancelWithContextError)
	}
	return nil
}

func (*clientCall) CloseSend() error { return nil }

func (c *clientCall) Context() context.Context { return c.ctx }

func (c *clientCall) RecvMsg(into any) error {
	for {
		body, err := c.popMessage()
		if body != nil {
			if err := proto.Unmarshal(body, into.(proto.Message)); err != nil {
				return status.Errorf(codes.Internal, "read a message: %v", err)
			}
			return nil
		}
		if err != nil {
			return err
		}
		select {
		case <-c.changed:
		case <-c.ctx.Done():
			c.cancelWithContextError()
		}
	}
}

func (c *clientCall) popMessage() (body []byte, err error) {
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	if len(c.unread) > 0 {
		body, c.unread = c.unread[0], c.unread[1:]
	}
	return body, c.err
}

func (c *clientCall) cancelWithContextError() {
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	if c.err == nil {
		c.cancelLocked(status.FromContextError(c.ctx.Err()).Err())
	}
}

func (c *clientCall) cancelLocked(why error) {
	f, _ := encodeFrame(c.number, frameCancel, nil)
	c.conn.out.enqueueFrame(f)
	c.unread = nil
	c.finishLocked(why)
}

func (c *clientCall) handleFrameLocked(f frame) {
	if f.kind == frameEnd {
		c.finishLocked(endFrameToError(f.body))
		return
	}
	c.unread = append(c.unread[max(len(c.unread)+1-maxUnread, 0):], append([]byte{}, f.body...))
	if f.kind == frameResult {
		c.finishLocked(io.EOF)
	}
	c.wakeReceiver()
}

func endFrameToError(body []byte) error {
	if len(body) == 0 {
		return io.EOF
	}
	var s spb.Status
	if err := proto.Unmarshal(body, &s); err != nil || s.GetCode() == int32(codes.OK) {
		return status.Error(codes.Internal, "the end of the call is not understood")
	}
	return status.ErrorProto(&s)
}

func (c *clientCall) finishLocked(why error) {
	c.err = why
	delete(c.conn.calls, c.number)
	if c.unwatch != nil {
		c.unwatch()
	}
	c.wakeReceiver()
}

func (c *clientCall) wakeReceiver() {
	select {
	case c.changed <- struct{}{}:
	default:
	}
}
