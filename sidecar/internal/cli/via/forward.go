package via

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/yamux"
)

// Each connection of the command has a stream of its own. The stream carries frames: two bytes with a length, and that
// much data. The first frame names an address of the sidecar. An empty frame is a clean end of one direction. A stream
// that closes without it stands for a reset, which yamux cannot send.
const (
	frameHeaderSize = 2
	maxFrameSize    = 16 << 10
)

const (
	// acceptRetryPause follows a failed accept, as when this process is out of file descriptors.
	acceptRetryPause = 100 * time.Millisecond
	// These two limit the wait for what the kernel still has of a command that has ended.
	lastAcceptTimeout = 10 * time.Millisecond
	lastReadTimeout   = 2 * time.Second
)

// FindTCPAddress returns host:port of a base URL or an address. It is empty for a unix socket.
func FindTCPAddress(value string) string {
	if u, err := url.Parse(value); err == nil && u.Host != "" {
		value = u.Host
	}
	if _, err := netip.ParseAddrPort(value); err != nil {
		return ""
	}
	return value
}

// withheldAddress stands for an address that is not forwarded. No name under .invalid resolves (RFC 6761), so its use
// fails. With an empty variable, a tool would bypass the fence.
const withheldAddress = "needs-flag--open-ports.invalid:1"

// splitAddresses returns the variables to forward, and the others with withheldAddress. Every local user can connect
// to a port, so only a secret in the address keeps them from the provider.
func splitAddresses(g Grant, opensPorts bool) (forwarded, withheld map[string]string) {
	forwarded = map[string]string{}
	withheld = map[string]string{}
	for name, value := range g.Addresses {
		hasSecret := slices.ContainsFunc(g.Secrets, func(secret string) bool { return secret != "" && strings.Contains(value, secret) })
		if hasSecret || opensPorts {
			forwarded[name] = value
		} else {
			withheld[name] = strings.Replace(value, FindTCPAddress(value), withheldAddress, 1)
		}
	}
	return forwarded, withheld
}

// forwarder has the ports of a job.
type forwarder struct {
	link *link
	// ended is cancelled when no process of the command is left.
	ended       context.Context
	noteEnd     context.CancelFunc
	accepting   sync.WaitGroup
	connections atomic.Int64
}

func newForwarder(l *link) *forwarder {
	ended, noteEnd := context.WithCancel(context.Background())
	return &forwarder{link: l, ended: ended, noteEnd: noteEnd}
}

// forwardAddresses gives each address of the sidecar a port on this machine. It returns the variables with those ports.
func (f *forwarder) forwardAddresses(variables map[string]string) (map[string]string, error) {
	ports := map[string]string{} // by the address of the sidecar
	local := map[string]string{}
	for name, value := range variables {
		target := FindTCPAddress(value)
		if ports[target] == "" {
			listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}) // macOS has no other loopback address
			if err != nil {
				return nil, fmt.Errorf("open a port for %s: %w", name, err)
			}
			ports[target] = listener.Addr().String()
			f.accepting.Go(func() { f.forwardConnections(listener, target) })
		}
		local[name] = strings.Replace(value, target, ports[target], 1)
	}
	return local, nil
}

// closePorts returns the number of connections. Those still send what the command has written.
func (f *forwarder) closePorts() int {
	f.noteEnd()
	f.accepting.Wait()
	return int(f.connections.Load())
}

// forwardConnections also takes the connections that the command has made just before its end.
func (f *forwarder) forwardConnections(listener *net.TCPListener, target string) {
	defer listener.Close()
	context.AfterFunc(f.ended, func() { _ = listener.SetDeadline(time.Now().Add(lastAcceptTimeout)) }) // it may be closed
	for {
		hasEnded := f.ended.Err() != nil
		if hasEnded {
			_ = listener.SetDeadline(time.Now().Add(lastAcceptTimeout))
		}
		conn, err := listener.AcceptTCP()
		switch {
		case err == nil:
			f.connections.Add(1)
			f.forwardConnection(conn, target)
		case hasEnded:
			return
		case f.ended.Err() == nil:
			time.Sleep(acceptRetryPause)
		}
	}
}

// forwardConnection returns when the stream is open, so that the streams have the order of the connections.
func (f *forwarder) forwardConnection(conn *net.TCPConn, target string) {
	stream, err := f.link.session.OpenStream()
	if err == nil {
		err = writeFrame(stream, []byte(target))
	}
	if err != nil {
		resetConnection(conn)
		return
	}
	reader := drainingReader{conn: conn, ended: f.ended}
	go func() {
		defer context.AfterFunc(f.ended, reader.limitNextRead)()
		f.link.splice(conn, reader, stream, func() {})
	}()
}

// drainingReader fails after the end of the command if nothing is left to read. A process outside its group then
// has the connection open.
type drainingReader struct {
	conn  *net.TCPConn
	ended context.Context
}

func (r drainingReader) Read(buffer []byte) (int, error) {
	if r.ended.Err() != nil {
		r.limitNextRead()
	}
	return r.conn.Read(buffer)
}

func (r drainingReader) limitNextRead() { _ = r.conn.SetReadDeadline(time.Now().Add(lastReadTimeout)) } // it may be closed

// serveConnections connects the streams of a job to the addresses of its grant, and to no other. It calls onUploaded
// once for each, when nothing more will go to the sidecar.
func (l *link) serveConnections(variables map[string]string, onUploaded func()) {
	allowed := map[string]bool{}
	for _, value := range variables {
		allowed[FindTCPAddress(value)] = true
	}
	for {
		stream, err := l.session.AcceptStream()
		if err != nil {
			return
		}
		conn := dialTarget(stream, allowed) // before the next stream, to keep their order
		go func() {
			noteUpload := sync.OnceFunc(onUploaded)
			defer noteUpload()
			defer stream.Close()
			if conn != nil { // else the command sees a reset
				l.splice(conn, conn, stream, noteUpload)
			}
		}()
	}
}

// dialTarget connects to the address that a new stream names. It returns nil if that is not allowed, or fails.
func dialTarget(stream *yamux.Stream, allowed map[string]bool) *net.TCPConn {
	target, err := readFrame(stream, make([]byte, maxFrameSize))
	if err != nil || !allowed[string(target)] {
		return nil
	}
	conn, err := net.Dial("tcp", string(target))
	if err != nil {
		return nil
	}
	return conn.(*net.TCPConn)
}

// splice copies both ways. It passes on a half-close and a reset, because the sidecar judges a connection by its end.
// reader reads from conn, and onReceived is called when nothing more is written to it.
func (l *link) splice(conn *net.TCPConn, reader io.Reader, stream *yamux.Stream, onReceived func()) {
	var hasReadAll atomic.Bool
	abort := func() {
		resetConnection(conn)
		stream.Close()
	}
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		if l.sendData(stream, reader) != nil {
			abort()
			return
		}
		hasReadAll.Store(true)
		_ = writeFrame(stream, nil) // the receiving half notices a broken stream
	}()
	if receiveData(conn, stream) != nil {
		abort()
	}
	onReceived()
	go func() {
		<-sent
		stream.Close()
	}()
	_, _ = io.Copy(io.Discard, stream) // until the other side has closed it, or the session has ended
	if !hasReadAll.Load() {
		abort()
	}
	conn.Close()
}

// sendData returns nil at the clean end of conn.
func (l *link) sendData(stream *yamux.Stream, conn io.Reader) error {
	buffer := make([]byte, maxFrameSize)
	for {
		n, err := conn.Read(buffer)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		l.pacer.awaitRoom(n, l.session.Ping)
		if err := writeFrame(stream, buffer[:n]); err != nil {
			return err
		}
	}
}

// receiveData returns nil after the empty frame.
func receiveData(conn *net.TCPConn, stream io.Reader) error {
	buffer := make([]byte, maxFrameSize)
	for {
		data, err := readFrame(stream, buffer)
		if err != nil {
			return err
		}
		if len(data) == 0 {
			return conn.CloseWrite()
		}
		if _, err := conn.Write(data); err != nil {
			return err
		}
	}
}

func writeFrame(stream io.Writer, data []byte) error {
	header := binary.BigEndian.AppendUint16(nil, uint16(len(data)))
	_, err := stream.Write(append(header, data...))
	return err
}

func readFrame(stream io.Reader, buffer []byte) ([]byte, error) {
	if _, err := io.ReadFull(stream, buffer[:frameHeaderSize]); err != nil {
		return nil, err
	}
	size := int(binary.BigEndian.Uint16(buffer))
	if size > len(buffer) {
		return nil, fmt.Errorf("a frame has %d bytes, and may have %d", size, len(buffer))
	}
	_, err := io.ReadFull(stream, buffer[:size])
	return buffer[:size], err
}

func resetConnection(conn *net.TCPConn) {
	_ = conn.SetLinger(0) // it may be closed already
	conn.Close()
}
