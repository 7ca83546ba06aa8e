package localrpc

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// Server serves the registered services on any number of connections. Set its fields before the first.
type Server struct {
	MaxRequest int // in bytes
	// Check may refuse a request before its handler sees it.
	Check func(proto.Message) error
	// Context returns the context of a handler. traceparent is empty for a call that is not traced.
	Context func(ctx context.Context, method, traceparent string) context.Context

	methods map[string]method
}

type method struct {
	name  string
	serve func(*serverCall) (response any, err error)
}

var _ grpc.ServiceRegistrar = (*Server)(nil)

func (s *Server) RegisterService(d *grpc.ServiceDesc, service any) {
	add := func(name string, serve func(*serverCall) (any, error)) {
		name = "/" + d.ServiceName + "/" + name
		if s.methods == nil {
			s.methods = map[string]method{}
		}
		s.methods[name] = method{name, serve}
	}
	for _, m := range d.Methods {
		add(m.MethodName, func(c *serverCall) (any, error) { return m.Handler(service, c.ctx, c.RecvMsg, nil) })
	}
	for _, m := range d.Streams {
		add(m.StreamName, func(c *serverCall) (any, error) { return nil, m.Handler(service, c) })
	}
}

// Upgrade takes over the connection of a request for Path. To any other request it responds itself.
func Upgrade(w http.ResponseWriter, r *http.Request) (conn net.Conn, unread io.Reader, err error) {
	if r.Header.Get("Upgrade") != protocol {
		w.Header().Set("Upgrade", protocol)
		http.Error(w, "this path is for the Go client", http.StatusUpgradeRequired)
		return nil, nil, errors.New("the request asks for no upgrade")
	}
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		http.Error(w, err.Error(), http.StatusHTTPVersionNotSupported)
		return nil, nil, err
	}
	early, _ := buffered.Peek(buffered.Reader.Buffered())
	// The errors of these two show at the first read.
	_ = conn.SetDeadline(time.Time{})
	_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+protocol+"\r\n\r\n")
	return conn, io.MultiReader(bytes.NewReader(early), conn), nil
}

// Serve handles calls until the connection ends, and closes it. It does not wait for the handlers.
func (s *Server) Serve(ctx context.Context, conn net.Conn, in io.Reader) {
	ctx, stop := context.WithCancel(ctx)
	c := &serverConn{Server: s, ctx: ctx, out: newSender(conn), cancels: map[uint32]context.CancelFunc{}, idle: make(chan func())}
	defer c.out.frames.Close()
	defer conn.Close()
	defer stop()
	for r := bufio.NewReaderSize(in, readBuffer); ; {
		f, err := readFrame(r, s.MaxRequest)
		if _, large := errors.AsType[errTooLarge](err); large {
			c.finishCall(f.call, nil, status.Error(codes.ResourceExhausted, err.Error()))
		} else if err != nil || !c.handleFrame(f) {
			return
		}
		c.out.waitForBufferSpace(context.Background())
	}
}

// readBuffer holds the frames of a hundred calls.
const readBuffer = 16 << 10

// serverConn is one connection of a Server.
type serverConn struct {
	*Server
	ctx  context.Context
	out  *sender
	idle chan func() // to a worker without a call

	mu          sync.Mutex
	cancels     map[uint32]context.CancelFunc
	idleWorkers int // workers
}

// handleFrame returns false for a frame that breaks the protocol.
func (c *serverConn) handleFrame(f frame) bool {
	c.mu.Lock()
	giveUp, running := c.cancels[f.call]
	c.mu.Unlock()
	if f.kind == frameCancel && running {
		giveUp()
	}
	return f.kind == frameCancel || f.kind == frameOpen && !running && c.startCall(f)
}

func (c *serverConn) startCall(f frame) bool {
	name, rest, named := cutLengthPrefixed(f.body)
	parent, request, whole := cutLengthPrefixed(rest)
	m, known := c.methods[string(name)]
	if !named || !whole || !known {
		c.finishCall(f.call, nil, status.Errorf(codes.Unimplemented, "unknown method %.200q", name))
		return named && whole
	}
	ctx, giveUp := context.WithCancel(c.ctx)
	c.mu.Lock()
	c.cancels[f.call] = giveUp
	c.mu.Unlock()
	call := &serverCall{conn: c, number: f.call, ctx: c.Context(ctx, m.name, string(parent)), request: bytes.Clone(request)}
	job := func() {
		defer giveUp()
		response, err := m.serve(call)
		c.finishCall(call.number, response, err)
	}
	select {
	case c.idle <- job:
	default:
		go c.runWorker(job)
	}
	return true
}

// maxIdleWorkers bounds the workers that wait for the next call. A new goroutine has to grow its stack,
// which costs as much as a call.
const maxIdleWorkers = 64

func (c *serverConn) runWorker(job func()) {
	for job != nil {
		job()
		job = c.waitForNextJob()
	}
}

func (c *serverConn) waitForNextJob() (job func()) {
	c.mu.Lock()
	c.idleWorkers++
	wanted := c.idleWorkers <= maxIdleWorkers
	c.mu.Unlock()
	if wanted {
		select {
		case job = <-c.idle:
		case <-c.ctx.Done():
		}
	}
	c.mu.Lock()
	c.idleWorkers--
	c.mu.Unlock()
	return job
}

// finishCall sends the last frame of a call. A stream has no response.
func (c *serverConn) finishCall(call uint32, response any, err error) {
	c.mu.Lock()
	delete(c.cancels, call)
	c.mu.Unlock()
	var last []byte
	if m, ok := response.(proto.Message); ok && err == nil {
		last, err = encodeFrame(call, frameResult, m)
	}
	if last == nil || err != nil {
		s, ok := status.FromError(err)
		if !ok {
			s = status.FromContextError(err)
		}
		if last, err = encodeFrame(call, frameEnd, s.Proto()); err != nil { // its text is no UTF-8
			last, _ = encodeFrame(call, frameEnd, status.New(s.Code(), err.Error()).Proto())
		}
	}
	c.out.enqueueFrame(last)
}

// serverCall implements grpc.ServerStream.
type serverCall struct {
	noMetadata
	conn    *serverConn
	number  uint32
	ctx     context.Context
	request []byte
	read    bool
}

func (c *serverCall) Context() context.Context { return c.ctx }

func (c *serverCall) RecvMsg(into any) error {
	if c.read {
		return io.EOF
	}
	c.read = true
	if err := proto.Unmarshal(c.request, into.(proto.Message)); err != nil {
		return status.Errorf(codes.Internal, "read the request: %v", err)
	}
	return c.conn.Check(into.(proto.Message))
}

func (c *serverCall) SendMsg(m any) error {
	c.conn.out.waitForBufferSpace(context.Background())
	f, err := encodeFrame(c.number, frameMessage, m.(proto.Message))
	if err != nil {
		return status.Errorf(codes.Internal, "write a message: %v", err)
	}
	c.conn.out.enqueueFrame(f)
	return nil
}

// noMetadata has the methods of gRPC's streams for headers and trailers, which this transport lacks.
type noMetadata struct{}

func (noMetadata) SetHeader(metadata.MD) error  { return nil }
func (noMetadata) SendHeader(metadata.MD) error { return nil }
func (noMetadata) SetTrailer(metadata.MD)       {}
func (noMetadata) Header() (metadata.MD, error) { return nil, nil }
func (noMetadata) Trailer() metadata.MD         { return nil }
