package jobnet

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// maxLine bounds a message of a Stream, in bytes. The longest is the PortList of a full inventory.
const maxLine = 1 << 20

var (
	// ErrOlderSidecar says that the sidecar does not know the path of a request. A retry does not help.
	ErrOlderSidecar = errors.New("the sidecar is too old for this command. Upgrade the sidecar, and restart it")

	errLongLine = fmt.Errorf("a message has more than %d bytes", maxLine)
)

// Stream carries lines of JSON, and sockets. Only one goroutine may receive.
type Stream struct {
	*net.UnixConn
	sending sync.Mutex
	unread  []byte
	sockets map[int]*os.File // that have come with unread, by the number of their line
	lines   int              // that were read
	buffer  [1024]byte       // of readMore

	lastForwarded ConnectResponse // of SendForwarded
}

// OpenStream connects to the socket of a sidecar, and sends the request. The end of ctx closes the stream only
// during this call.
func OpenStream(ctx context.Context, socket string, r ConnectRequest) (*Stream, error) {
	if r.SendDatagrams != nil {
		return OpenUpgraded(ctx, socket, DatagramsPath, DatagramsProtocol, r)
	}
	return OpenUpgraded(ctx, socket, ConnectPath, ConnectProtocol, r)
}

// RequestReleaseFile returns the file in which the run of a hold can keep its release.
func RequestReleaseFile(ctx context.Context, socket, holdKey string) (*os.File, error) {
	s, err := OpenUpgraded(ctx, socket, ReleaseFilePath, ReleaseFileProtocol, ReleaseFileRequest{HoldKey: holdKey})
	if err != nil {
		return nil, err
	}
	defer s.Close()
	defer context.AfterFunc(ctx, func() { s.Close() })()
	return s.ReceiveWithSocket(&struct{}{})
}

// ReportConfinement returns when the report is sent.
func ReportConfinement(ctx context.Context, socket string, report ConfinementReport) error {
	s, err := OpenUpgraded(ctx, socket, ConfinementPath, ConfinementProtocol, report)
	if err != nil {
		return err
	}
	return s.Close()
}

// ReportBypass sends a BypassReport once.
func ReportBypass(ctx context.Context, socket, holdKey string) (response BypassResponse, _ error) {
	s, err := OpenUpgraded(ctx, socket, BypassPath, BypassProtocol, BypassReport{HoldKey: holdKey})
	if err != nil {
		return response, err
	}
	defer s.Close()
	defer context.AfterFunc(ctx, func() { s.Close() })()
	err = s.Receive(&response)
	return response, err
}

// DiscardSocket closes a socket, and lets the sidecar have the last reference. The last close of a packet socket
// waits about 10 ms for the kernel, which would delay the end of each run.
func DiscardSocket(ctx context.Context, sidecar string, socket Socket) {
	defer socket.Close()
	s, err := OpenUpgraded(ctx, sidecar, DiscardPath, DiscardProtocol, struct{}{})
	if err != nil {
		return
	}
	defer s.Close()
	_ = s.SendSocket(socket) // it is closed either way
}

// OpenUpgraded is OpenStream for the exchange with this path and protocol.
func OpenUpgraded(ctx context.Context, socket, path, protocol string, r any) (*Stream, error) {
	c, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { c.Close() })()
	s := &Stream{UnixConn: c.(*net.UnixConn)}
	err = switchProtocol(c, bufio.NewReaderSize(c, 256), path, protocol)
	if err == nil {
		err = s.sendRequest(r)
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return s, nil
}

func (s *Stream) sendRequest(r any) error {
	switch connect, _ := r.(ConnectRequest); {
	case connect.Dial != nil && connect.Dial.Socket != nil:
		return s.SendWithSocket(r, connect.Dial.Socket)
	case connect.ListProviders != nil && connect.ListProviders.Socket != nil:
		return s.SendWithSocket(r, connect.ListProviders.Socket)
	}
	return s.Send(r)
}

// ReceiveRequest reads what OpenStream has sent. The caller must close the Socket of a request.
func (s *Stream) ReceiveRequest() (r ConnectRequest, _ error) {
	socket, err := s.ReceiveWithSocket(&r)
	switch {
	case err == nil && r.Dial != nil:
		r.Dial.Socket = socket
	case err == nil && r.ListProviders != nil:
		r.ListProviders.Socket = socket
	default:
		socket.Close()
	}
	return r, err
}

func switchProtocol(c net.Conn, in *bufio.Reader, path, protocol string) error {
	head := "POST " + path + " HTTP/1.1\r\nHost: sidecar\r\nConnection: Upgrade\r\nUpgrade: " + protocol + "\r\n\r\n"
	if _, err := io.WriteString(c, head); err != nil {
		return err
	}
	response, err := http.ReadResponse(in, nil)
	if err != nil {
		return err
	}
	switch response.StatusCode {
	case http.StatusSwitchingProtocols:
		return nil
	case http.StatusNotFound:
		return ErrOlderSidecar
	}
	return fmt.Errorf("the sidecar responded with %s", response.Status)
}

// Send writes one message.
func (s *Stream) Send(message any) error {
	line, err := json.Marshal(message)
	if err != nil {
		return err
	}
	s.sending.Lock()
	defer s.sending.Unlock()
	_, err = s.Write(append(line, '\n'))
	return err
}

// Receive reads the next message. It returns io.EOF at the end of the stream.
func (s *Stream) Receive(message any) error {
	socket, err := s.ReceiveWithSocket(message)
	socket.Close()
	return err
}

// ReceiveWithSocket also returns the socket that has come with the message, or nil.
func (s *Stream) ReceiveWithSocket(message any) (*os.File, error) {
	line, err := s.readLine()
	if err == nil {
		err = json.Unmarshal(line, message)
	}
	socket := s.sockets[s.lines]
	delete(s.sockets, s.lines)
	s.lines++
	if err != nil {
		socket.Close()
		return nil, err
	}
	return socket, nil
}

// SendSocket passes a socket on, and closes it. The receiver gets it only after that. So no paused sender
// has a copy that would keep the connection open.
func (s *Stream) SendSocket(socket Socket) error {
	return s.SendWithSocket(encodedRunMessage{}, socket)
}

// SendWithSocket is SendSocket with a message.
func (s *Stream) SendWithSocket(message any, socket Socket) error {
	line, err := json.Marshal(message)
	if err != nil {
		return err
	}
	s.sending.Lock()
	defer s.sending.Unlock()
	err = WithFD(socket, func(fd int) error {
		_, _, err := s.WriteMsgUnix(line[:1], unix.UnixRights(fd), nil)
		return err
	})
	socket.Close()
	if err != nil {
		return err
	}
	_, err = s.Write(append(line[1:], '\n'))
	return err
}

// SendSocketFailure tells the sidecar why the run has no socket for NeedsSocket.
func (s *Stream) SendSocketFailure(cause error) error {
	return s.Send(encodedRunMessage{Failure: cause.Error()})
}

// SendForwarded sends the step Forwarded, unless the run would learn nothing from it.
func (s *Stream) SendForwarded(target, text string) error {
	response := ConnectResponse{Step: Forwarded, Target: target, Text: text}
	if response == s.lastForwarded {
		return nil
	}
	s.lastForwarded = response
	return s.Send(response)
}

// SendFlush sends a FlushRequest.
func (s *Stream) SendFlush() error { return s.Send(encodedRunMessage{Flush: true}) }

// SendNext sends a DialRequest on an idle stream, and closes its Socket. After an error the request is incomplete, so
// no sidecar acts on it.
func (s *Stream) SendNext(r ConnectRequest) error {
	message := encodedRunMessage{Next: &r}
	if r.Dial.Socket == nil {
		return s.Send(message)
	}
	return s.SendWithSocket(message, r.Dial.Socket)
}

// ReceiveRunMessage reads what SendSocket, SendSocketFailure, SendFlush or SendNext has sent.
func (s *Stream) ReceiveRunMessage() (RunMessage, error) {
	var e encodedRunMessage
	socket, err := s.ReceiveWithSocket(&e)
	if err != nil {
		return RunMessage{}, err
	}
	if e.Next != nil && e.Next.Dial != nil {
		e.Next.Dial.Socket = socket
		return RunMessage{Next: e.Next}, nil
	}
	if e.Flush {
		socket.Close()
		return RunMessage{Flush: &FlushRequest{}}, nil
	}
	return RunMessage{Socket: &SocketResponse{File: socket, Failure: e.Failure}}, nil
}

func (s *Stream) readLine() ([]byte, error) {
	for {
		if line, rest, found := bytes.Cut(s.unread, []byte("\n")); found {
			s.unread = rest
			return line, nil
		}
		if len(s.unread) > maxLine {
			return nil, errLongLine
		}
		if err := s.readMore(); err != nil {
			return nil, err
		}
	}
}

func (s *Stream) readMore() error {
	text := s.buffer[:]
	oob := make([]byte, unix.CmsgLen(4)) // the kernel closes further descriptors (unix(7))
	n, oobn, _, _, err := s.ReadMsgUnix(text, oob)
	// The kernel reports a reset if the peer has closed with a message of ours unread. All of its own have arrived.
	if errors.Is(err, io.EOF) || errors.Is(err, unix.ECONNRESET) {
		return io.EOF
	}
	if err != nil {
		return err
	}
	s.unread = append(s.unread, text[:n]...)
	if socket := ParseSocket(oob[:oobn]); socket != nil {
		s.keepSocket(socket)
	}
	return nil
}

// keepSocket gives a socket to the line of the last byte. A read ends with the bytes that carry a descriptor, but
// can begin with earlier messages (unix(7)).
func (s *Stream) keepSocket(socket *os.File) {
	line := s.lines + bytes.Count(s.unread[:len(s.unread)-1], []byte("\n"))
	if s.sockets == nil {
		s.sockets = map[int]*os.File{}
	}
	s.sockets[line].Close()
	s.sockets[line] = socket
}
