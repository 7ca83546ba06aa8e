package delivery_test

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// providerEnd says when a provider ends its half.
type providerEnd string

const (
	closesAfterEOF      providerEnd = "closes after the end of the stream"
	closesAfterLastByte providerEnd = "closes after the last byte"
	halfClosesFirst     providerEnd = "half-closes first" // over HTTP, it responds first
	neverCloses         providerEnd = "never closes"
	resetsEarly         providerEnd = "resets after the first byte"
)

// behaviour is how a provider treats one connection.
type behaviour struct {
	// Delay precedes its first read, and ReadsFor is how long it takes for the whole stream.
	Delay, ReadsFor time.Duration
	// Stalls makes it read nothing until resume.
	Stalls bool
	// Responds makes it send a line when it has the whole stream.
	Responds bool
	End      providerEnd
}

type listener interface {
	net.Listener
	syscall.Conn
	SetDeadline(time.Time) error
}

// listen keeps the receive buffer small, so that a slow provider leaves its backlog in the sidecar.
func listen(t *testing.T, network, address string) listener {
	limitBuffer := func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, 128<<10) })
	}
	l, err := (&net.ListenConfig{Control: limitBuffer}).Listen(t.Context(), network, address)
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	return l.(listener)
}

// received is what a provider has got.
type received struct {
	hasBegun  bool // it has a connection, and over HTTP the head of a request
	bytes     int
	isCorrupt bool
	err       error // nil after a clean end
}

// reception is a provider that serves the connection of one sender.
type reception struct {
	behaviour
	from     sender
	listener listener
	read     atomic.Int64

	resume     func()
	resumed    chan struct{}
	noteJobEnd func()
	jobEnded   chan struct{}
	result     chan received
}

func receive(t *testing.T, l listener, from sender, b behaviour) *reception {
	r := &reception{behaviour: b, from: from, listener: l}
	r.resumed = make(chan struct{})
	r.resume = sync.OnceFunc(func() { close(r.resumed) })
	r.jobEnded = make(chan struct{})
	r.result = make(chan received, 1)
	r.noteJobEnd = sync.OnceFunc(func() {
		r.resume()
		_ = l.SetDeadline(time.Unix(1, 0)) // it is open until the end of the test
		close(r.jobEnded)
	})
	t.Cleanup(r.noteJobEnd)
	require.NoError(t, l.SetDeadline(time.Time{}))
	go func() { r.result <- r.serve() }()
	return r
}

// finish must follow the end of the job. It blocks until the stream has ended.
func (r *reception) finish(t *testing.T) received {
	r.noteJobEnd()
	select {
	case got := <-r.result:
		return got
	case <-time.After(waitTimeout):
		require.FailNow(t, "the connection to the provider has outlasted the job")
		return received{}
	}
}

// accept returns nil if the sidecar has not connected before the end of the job.
func (r *reception) accept() net.Conn {
	if c, err := r.listener.Accept(); err == nil {
		return c
	}
	<-r.jobEnded
	raw, err := r.listener.SyscallConn()
	if err != nil {
		return nil
	}
	var isQueued bool
	_ = raw.Control(func(fd uintptr) {
		ready, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		isQueued = ready > 0
	})
	if !isQueued {
		return nil
	}
	_ = r.listener.SetDeadline(time.Time{})
	c, _ := r.listener.Accept()
	return c
}

func (r *reception) serve() received {
	c := r.accept()
	if c == nil {
		return received{err: errors.New("no connection")}
	}
	defer c.Close()
	stream, err := r.begin(c.(duplex))
	if err != nil {
		return received{err: err}
	}
	if r.Stalls {
		<-r.resumed
	}
	beSlow(r.Delay)
	if r.End == resetsEarly {
		n, _ := stream.Read(make([]byte, 1))
		_ = c.(*net.TCPConn).SetLinger(0)
		return received{hasBegun: true, bytes: n, err: unix.ECONNRESET}
	}
	got := r.readStream(stream)
	if got.err == nil && r.End != halfClosesFirst {
		r.respond(c)
	}
	if r.End == neverCloses {
		<-r.jobEnded
	}
	return got
}

// begin returns the stream of the sender.
func (r *reception) begin(c duplex) (io.Reader, error) {
	var stream io.Reader = c
	if r.from.Route.isHTTP() {
		buffered := bufio.NewReader(c)
		request, err := http.ReadRequest(buffered)
		if err != nil {
			return nil, err
		}
		if r.from.Route == baseURL {
			if r.End == halfClosesFirst {
				r.respond(c)
			}
			return request.Body, nil
		}
		stream = buffered
		_, _ = io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n")
	}
	if r.from.ReadsGreeting {
		_, _ = io.WriteString(c, "+")
	}
	if r.End == halfClosesFirst {
		_ = c.CloseWrite()
	}
	if r.End == closesAfterLastByte {
		stream = io.LimitReader(stream, int64(r.from.Size))
	}
	return stream, nil
}

func (r *reception) respond(c net.Conn) {
	switch {
	case r.from.Route == baseURL:
		_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")
	case r.Responds:
		_, _ = io.WriteString(c, "stored\n")
	}
}

func (r *reception) readStream(stream io.Reader) received {
	got := received{hasBegun: true}
	content := newContent()
	piece := make([]byte, pieceSize)
	expected := make([]byte, pieceSize)
	began := time.Now()
	for {
		n, err := stream.Read(piece)
		_, _ = content.Read(expected[:n]) // it never fails
		got.bytes += n
		r.read.Add(int64(n))
		got.isCorrupt = got.isCorrupt || !bytes.Equal(piece[:n], expected[:n])
		if errors.Is(err, io.EOF) {
			return got
		}
		if err != nil {
			got.err = err
			return got
		}
		due := began.Add(time.Duration(float64(r.ReadsFor) * float64(got.bytes) / float64(r.from.Size)))
		select {
		case <-time.After(time.Until(due)):
		case <-r.resumed:
		}
	}
}
