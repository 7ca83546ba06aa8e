package proxy

import (
	"encoding/binary"
	"errors"
	"strings"
	"syscall"

	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

// framed is the provider's side of a tunnel. It notices the closing message of WebSocket and
// SPDY. The client answers it, often after the provider has closed its socket: every
// `kubectl exec` ends like this. Such an answer is lost, but the outcome is known.
type framed struct {
	egress.Duplex
	measure framing
	head    []byte // the start of the frame that is being read
	skip    uint64 // bytes until the next frame
	closed  bool   // the provider has ended the session normally
	unended error  // why the end of the caller's half did not reach the provider
}

// framing reads the start of a frame. It returns false if it needs more of it. Otherwise it returns
// how many bytes of the frame follow, and whether the frame ends the session normally.
type framing func(head []byte) (rest uint64, closes, ok bool)

// watchClosing returns the provider's side of a tunnel. It only forwards a protocol that it does not know.
func watchClosing(provider egress.Duplex, protocol string) *framed {
	f := &framed{Duplex: provider}
	switch strings.ToLower(protocol) {
	case "websocket":
		f.measure = websocketFrame
	case "spdy/3.1":
		f.measure = spdyFrame
	}
	return f
}

// Read implements io.Reader.
func (f *framed) Read(b []byte) (int, error) {
	n, err := f.Duplex.Read(b)
	for data := b[:n]; f.measure != nil && len(data) > 0 && !f.closed; {
		if f.skip > 0 {
			k := min(f.skip, uint64(len(data)))
			f.skip, data = f.skip-k, data[k:]
			continue
		}
		f.head, data = append(f.head, data[0]), data[1:]
		if rest, closes, ok := f.measure(f.head); ok {
			f.head, f.skip, f.closed = f.head[:0], rest, closes
		}
	}
	return n, err
}

// CloseWrite implements egress.Duplex. It holds the error back if the provider has hung up,
// because the closing message may still wait to be read.
func (f *framed) CloseWrite() error {
	err := f.Duplex.CloseWrite()
	if f.measure != nil && hungUp(err) {
		f.unended = err
		return nil
	}
	return err
}

// broken adds the error that CloseWrite has held back to the result of egress.CopyDuplex. The kernel
// reports it only once, so egress.WaitDelivered would wait for a connection that is gone.
func (f *framed) broken(carried error) error {
	if f.unended != nil && (carried == nil || errors.Is(carried, egress.ErrClosedWithoutResponse)) {
		return f.unended
	}
	return carried
}

// verdict takes the error of a tunnel that has ended. It returns nil if only the client's answer to
// the closing message was lost.
func (f *framed) verdict(err error) error {
	if f.closed && (hungUp(err) || errors.Is(err, egress.ErrClosedWithoutResponse)) {
		return nil
	}
	return err
}

func hungUp(err error) bool { return egress.IsHungUp(err) || errors.Is(err, syscall.ENOTCONN) }

// websocketFrame follows RFC 6455 sections 5.2, 5.5.1 and 7.4.1. A server does not mask its frames.
func websocketFrame(head []byte) (rest uint64, closes, ok bool) {
	const opcodeClose, normalClosure = 8, 1000
	if len(head) < 2 {
		return 0, false, false
	}
	closing, length, more := head[0]&0x0f == opcodeClose, uint64(head[1]&0x7f), head[2:]
	switch {
	case length == 126 && len(more) == 2:
		return uint64(binary.BigEndian.Uint16(more)), false, true
	case length == 127 && len(more) == 8:
		return binary.BigEndian.Uint64(more), false, true
	case length >= 126:
		return 0, false, false
	case !closing || length < 2:
		return length, closing, true
	case len(more) == 2:
		return length - 2, binary.BigEndian.Uint16(more) == normalClosure, true
	}
	return 0, false, false
}

// spdyFrame follows SPDY 3.1 sections 2.2 and 2.6.6
// (https://www.chromium.org/spdy/spdy-protocol/spdy-protocol-draft3-1/).
func spdyFrame(head []byte) (rest uint64, closes, ok bool) {
	const goAway, statusOK = 0x80030007, 0 // a control frame of version 3 and type 7
	if len(head) < 8 {
		return 0, false, false
	}
	length := uint64(binary.BigEndian.Uint32(head[4:]) & 0xffffff)
	switch {
	case binary.BigEndian.Uint32(head) != goAway || length != 8:
		return length, false, true
	case len(head) == 16:
		return 0, binary.BigEndian.Uint32(head[12:]) == statusOK, true
	}
	return 0, false, false
}
