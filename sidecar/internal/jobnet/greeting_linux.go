package jobnet

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// GreetingTimeout is how long a client may take to name its host.
	GreetingTimeout  = 2 * time.Second
	maxGreetingBytes = 16 << 10
)

var greetings = sync.Pool{New: func() any { return new([maxGreetingBytes]byte) }}

// tlsHandshake is the type of the record with a ClientHello (RFC 8446, 5.1).
const tlsHandshake = 22

// PeekServerName returns the host that the first data of a client name, or "". It leaves the data in the
// socket. It blocks until they tell, or until the read deadline of the socket.
func PeekServerName(client *net.TCPConn) (name string) {
	raw, err := client.SyscallConn()
	if err != nil {
		return ""
	}
	greeting := greetings.Get().(*[maxGreetingBytes]byte)
	defer greetings.Put(greeting)
	_ = raw.Read(func(fd uintptr) (isDone bool) { // after the deadline there is no name
		n, _, err := unix.Recvfrom(int(fd), greeting[:], unix.MSG_PEEK)
		if err != nil || n == 0 {
			return !errors.Is(err, unix.EAGAIN)
		}
		var isComplete bool
		name, isComplete = ReadServerName(greeting[:n])
		return isComplete || n == len(greeting)
	})
	return name
}

// ReadServerName returns the host that a greeting of HTTP or TLS names, or "". isComplete is false if more
// data could still name one.
func ReadServerName(greeting []byte) (name string, isComplete bool) {
	data := &endingReader{data: greeting}
	switch {
	case len(greeting) > 0 && greeting[0] == tlsHandshake:
		name = readNameOfTLS(data)
	case mayBeHTTP(greeting):
		name = readNameOfHTTP(data)
	}
	return strings.ToLower(strings.TrimSuffix(name, ".")), name != "" || !data.hasEnded
}

func mayBeHTTP(greeting []byte) bool {
	methods := []string{"GET ", "HEAD ", "POST ", "PUT ", "PATCH ", "DELETE ", "OPTIONS ", "CONNECT "}
	beginsLikeMethod := slices.ContainsFunc(methods, func(method string) bool {
		n := min(len(method), len(greeting))
		return method[:n] == string(greeting[:n])
	})
	firstLine, _, hasLine := bytes.Cut(greeting, []byte("\n"))
	if hasLine {
		return bytes.Contains(firstLine, []byte(" HTTP/1."))
	}
	return beginsLikeMethod
}

func readNameOfHTTP(data io.Reader) string {
	request, err := http.ReadRequest(bufio.NewReader(data))
	if err != nil {
		return ""
	}
	return (&url.URL{Host: request.Host}).Hostname()
}

func readNameOfTLS(data io.Reader) (name string) {
	noteName := func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		name = hello.ServerName
		return nil, io.EOF
	}
	_ = tls.Server(recordedConn{data}, &tls.Config{GetConfigForClient: noteName}).Handshake() // it always fails
	return name
}

// endingReader notes whether its reader has wanted more than it has.
type endingReader struct {
	data     []byte
	hasEnded bool
}

func (r *endingReader) Read(b []byte) (int, error) {
	if len(r.data) == 0 {
		r.hasEnded = true
		return 0, io.EOF
	}
	n := copy(b, r.data)
	r.data = r.data[n:]
	return n, nil
}

// recordedConn reads recorded data, and drops what is written.
type recordedConn struct{ io.Reader }

func (recordedConn) Write(b []byte) (int, error)      { return len(b), nil }
func (recordedConn) Close() error                     { return nil }
func (recordedConn) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (recordedConn) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (recordedConn) SetDeadline(time.Time) error      { return nil }
func (recordedConn) SetReadDeadline(time.Time) error  { return nil }
func (recordedConn) SetWriteDeadline(time.Time) error { return nil }
