package localrpc

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"net"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/forgeyard/concurrency/shared/transport/outbox"
)

// Path and protocol of the upgrade.
const (
	Path     = "/line"
	protocol = "forgeyard-line/1"
)

// frameKind says what a frame means for its call.
type frameKind byte

const (
	frameOpen    frameKind = iota + 1 // method, traceparent and request
	frameCancel                       // the caller has given up
	frameMessage                      // one of a stream
	frameResult                       // the response of a call that has only one
	frameEnd                          // a google.rpc.Status, which is OK at the end of a stream
)

// headerSize counts the length of the body, the call and the kind.
const headerSize = 4 + 4 + 1

// frame is one that was read. Its body is valid until the next read.
type frame struct {
	call uint32
	kind frameKind
	body []byte
}

// errTooLarge is for a frame whose body was skipped.
type errTooLarge struct{ size, limit int }

func (e errTooLarge) Error() string {
	return fmt.Sprintf("the message has %d bytes: at most %d", e.size, e.limit)
}

func readFrame(r *bufio.Reader, limit int) (f frame, err error) {
	header, err := r.Peek(headerSize)
	if err != nil {
		return f, err
	}
	size := int(min(uint(binary.BigEndian.Uint32(header)), math.MaxInt)) // an int may have 32 bits
	f.call, f.kind = binary.BigEndian.Uint32(header[4:]), frameKind(header[8])
	_, _ = r.Discard(headerSize) // they are in the buffer
	switch {
	case size > limit:
		if _, err = r.Discard(size); err == nil {
			err = errTooLarge{size, limit}
		}
	case size > r.Size():
		f.body = make([]byte, size)
		_, err = io.ReadFull(r, f.body)
	default:
		f.body, err = r.Peek(size)
		_, _ = r.Discard(len(f.body))
	}
	return f, err
}

// encodeFrame returns a whole frame. texts go before the message, each with its length.
func encodeFrame(call uint32, k frameKind, m proto.Message, texts ...string) (out []byte, err error) {
	size := headerSize + proto.Size(m)
	for _, text := range texts {
		size += binary.MaxVarintLen32 + len(text)
	}
	out = make([]byte, headerSize, size)
	for _, text := range texts {
		out = append(binary.AppendUvarint(out, uint64(len(text))), text...)
	}
	out, err = proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(out, m)
	binary.BigEndian.PutUint32(out, uint32(len(out)-headerSize))
	binary.BigEndian.PutUint32(out[4:], call)
	out[8] = byte(k)
	return out, err
}

// cutLengthPrefixed takes one of those texts from a body.
func cutLengthPrefixed(body []byte) (text, rest []byte, ok bool) {
	size, n := binary.Uvarint(body)
	if n <= 0 || size > uint64(len(body)-n) {
		return nil, nil, false
	}
	return body[n : n+int(size)], body[n+int(size):], true
}

// maxUnsent is how many bytes may wait for a peer that does not read, before new calls and streams wait too.
const maxUnsent = 256 << 10

// sender writes the frames that have gathered with one system call.
type sender struct {
	frames *outbox.Box[[]byte]

	mu     sync.Mutex
	room   sync.Cond
	unsent int
}

func newSender(conn net.Conn) *sender {
	s := &sender{frames: outbox.New[[]byte]()}
	s.room.L = &s.mu
	go s.writeLoop(conn)
	return s
}

// writeLoop ignores errors: the reader finds the end of the connection, after what the peer has sent.
func (s *sender) writeLoop(conn net.Conn) {
	var joined []byte
	for batch := s.frames.Take(nil); len(batch) > 0; batch = s.frames.Take(batch) {
		if cap(joined) > maxUnsent {
			joined = nil
		}
		joined = joined[:0]
		for _, f := range batch {
			joined = append(joined, f...)
		}
		_, _ = conn.Write(joined)
		s.addUnsentBytes(-len(joined))
		s.room.Broadcast()
	}
}

func (s *sender) addUnsentBytes(bytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unsent += bytes
}

func (s *sender) enqueueFrame(f []byte) {
	s.addUnsentBytes(len(f))
	if !s.frames.Put(f) {
		s.addUnsentBytes(-len(f))
	}
}

// waitForBufferSpace blocks while the peer does not read, until the connection is closed or ctx ends.
func (s *sender) waitForBufferSpace(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unsent <= maxUnsent {
		return
	}
	defer context.AfterFunc(ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.room.Broadcast()
	})()
	for s.unsent > maxUnsent && ctx.Err() == nil {
		s.room.Wait()
	}
}
