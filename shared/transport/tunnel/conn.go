package tunnel

import (
	"encoding/binary"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
)

// The header of a frame, from spec.md of yamux: version, type, flags, stream, length. Only a frame of
// the type data has a body.
const (
	headerSize = 12
	typeAt     = 1
	lengthAt   = 8
	typeData   = 0
)

var frames = sync.OnceValue(func() *sync.Pool { return &sync.Pool{New: func() any { return new([]byte) }} })

// framedConn is the connection below yamux. yamux writes the header and the body of a frame one after
// the other. framedConn sends them as one TLS record, which halves the system calls of both ends. It
// also notes when it has last read.
type framedConn struct {
	net.Conn
	clock    clock.Clock
	lastRead atomic.Int64 // a boottime.Instant

	// Only the sending goroutine of yamux uses these.
	frame   *[]byte // the part of a frame that was written so far; nil between frames
	missing int     // bytes of its header, or of its body once the header is whole
}

func newFramedConn(conn net.Conn, c clock.Clock) *framedConn {
	f := &framedConn{Conn: conn, clock: c}
	f.lastRead.Store(int64(c.Boot()))
	return f
}

func (c *framedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.lastRead.Store(int64(c.clock.Boot()))
	return n, err
}

// timeSinceLastRead returns the time since the last read.
func (c *framedConn) timeSinceLastRead() time.Duration {
	return c.clock.Boot().Sub(boottime.Instant(c.lastRead.Load()))
}

// Write sends each frame when its last byte is written, however the frames are divided among calls.
func (c *framedConn) Write(p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		if c.frame == nil {
			c.frame, c.missing = frames().Get().(*[]byte), headerSize
		}
		n := min(c.missing, len(p)-written)
		frame := append(*c.frame, p[written:written+n]...)
		*c.frame = frame
		c.missing -= n
		written += n
		if len(frame) == headerSize && frame[typeAt] == typeData {
			c.missing = int(binary.BigEndian.Uint32(frame[lengthAt:]))
		}
		if c.missing == 0 {
			_, err = c.Conn.Write(frame)
			*c.frame = frame[:0]
			frames().Put(c.frame)
			c.frame = nil
		}
	}
	return written, err
}
