package tunnel

import (
	"cmp"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// directProtocol is the ALPN name of a tunnel whose first stream is a DirectStream.
const directProtocol = "forgeyard-direct/1"

// A message of a DirectStream has one byte for its kind, and four for its length.
const (
	prefixSize  = 5
	kindMessage = 0
	kindStatus  = 1 // a google.rpc.Status, which ends the stream
)

// OfferDirect returns a copy of the configuration of either end that offers a DirectStream. A server
// accepts a client that offers another protocol, or none.
func OfferDirect(plain *tls.Config) *tls.Config {
	offering := plain.Clone()
	offering.NextProtos = []string{directProtocol}
	offering.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if slices.Contains(hello.SupportedProtos, directProtocol) {
			return nil, nil
		}
		return plain, nil
	}
	return offering
}

// IsDirect reports whether both ends have offered a DirectStream. They must then call OpenDirect and
// AcceptDirect before the dialling end makes any other call.
func (t *Tunnel) IsDirect() bool { return t.direct }

// Stream is what a DirectStream and a bidirectional stream of gRPC have in common. Out and In are
// protobuf messages.
type Stream[Out, In any] interface {
	Send(*Out) error
	Recv() (*In, error)
}

// DirectStream carries the messages of one call without HTTP/2, and so without its goroutines and
// buffers. It ends with its tunnel. Its errors have a gRPC status. Only one goroutine may call Recv.
type DirectStream[Out, In any] struct {
	conn         net.Conn
	limit        int // of a received message, in bytes
	writeTimeout time.Duration
	prefix       [prefixSize]byte
	ended        atomic.Bool

	mu       sync.Mutex
	writeErr error // a message may be half written
}

// OpenDirect opens the stream at the dialling end.
func OpenDirect[Out, In any](t *Tunnel) (*DirectStream[Out, In], error) {
	return newDirectStream[Out, In](t, t.session.Open, wire.MaxAnswer)
}

// AcceptDirect waits for the stream at the accepting end. It takes messages of up to limit bytes.
func AcceptDirect[Out, In any](t *Tunnel, limit int) (*DirectStream[Out, In], error) {
	return newDirectStream[Out, In](t, t.session.Accept, limit)
}

func newDirectStream[Out, In any](t *Tunnel, connect func() (net.Conn, error), limit int) (*DirectStream[Out, In], error) {
	conn, err := connect()
	if err != nil {
		return nil, newUnavailableError(err)
	}
	return &DirectStream[Out, In]{conn: conn, limit: limit, writeTimeout: t.writeTimeout}, nil
}

// Send blocks while the peer does not read.
func (s *DirectStream[Out, In]) Send(m *Out) error {
	return s.writeMessage(kindMessage, any(m).(proto.Message))
}

func (s *DirectStream[Out, In]) writeMessage(kind byte, m proto.Message) error {
	out, err := proto.MarshalOptions{}.MarshalAppend(make([]byte, prefixSize), m)
	if err != nil {
		return status.Errorf(codes.Internal, "encode a message: %v", err)
	}
	out[0] = kind
	binary.BigEndian.PutUint32(out[1:], uint32(len(out)-prefixSize))
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.writeErr != nil {
		return s.writeErr
	}
	if _, err := s.conn.Write(out); err != nil {
		s.writeErr = newUnavailableError(err)
	}
	return s.writeErr
}

// Recv returns the next message, or the error that the peer has passed to End. That is io.EOF for nil.
func (s *DirectStream[Out, In]) Recv() (*In, error) {
	body, err := s.readMessage()
	if err != nil {
		return nil, err
	}
	switch s.prefix[0] {
	case kindMessage:
		m := new(In)
		if err = proto.Unmarshal(body, any(m).(proto.Message)); err == nil {
			return m, nil
		}
	case kindStatus:
		end := new(spb.Status)
		if err = proto.Unmarshal(body, end); err == nil {
			return nil, cmp.Or(status.ErrorProto(end), io.EOF)
		}
	default:
		err = fmt.Errorf("unknown kind %d", s.prefix[0])
	}
	return nil, status.Errorf(codes.Internal, "decode a message: %v", err)
}

func (s *DirectStream[Out, In]) readMessage() ([]byte, error) {
	if _, err := io.ReadFull(s.conn, s.prefix[:]); err != nil {
		return nil, newUnavailableError(err)
	}
	size := binary.BigEndian.Uint32(s.prefix[1:])
	if int64(size) > int64(s.limit) {
		return nil, status.Errorf(codes.ResourceExhausted, "the message has %d bytes: at most %d", size, s.limit)
	}
	body := make([]byte, size)
	if _, err := io.ReadFull(s.conn, body); err != nil || s.ended.Load() {
		return nil, newUnavailableError(cmp.Or(err, net.ErrClosed))
	}
	return body, nil
}

// End tells the peer why the stream ends, if it reads within Options.WriteTimeout. Recv returns no
// message afterwards. A blocked Send fails within that time, and a blocked Recv within twice that time.
func (s *DirectStream[Out, In]) End(why error) {
	s.ended.Store(true)
	_ = s.conn.SetWriteDeadline(clock.System().Now().Add(s.writeTimeout))
	_ = s.writeMessage(kindStatus, status.Convert(why).Proto()) // without it the peer sees the stream close
	s.conn.Close()
}

func newUnavailableError(cause error) error {
	return status.Errorf(codes.Unavailable, "the connection has ended: %v", cause)
}
