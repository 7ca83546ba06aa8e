//go:build linux

package confine

import (
	"encoding/binary"
	"errors"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

// maxQueuedPackets is more than a capture has room for. The kernel counts at least 256 bytes for each.
const maxQueuedPackets = 2 * captureBufferBytes / 256

// capture reads a socket of openCapture.
type capture struct {
	mu        sync.Mutex // held while a packet is read and handled
	packets   *os.File   // nil before watch
	handle    func(event, *unix.SockaddrLinklayer)
	buffer    []byte
	oob       [64]byte
	fragments partialPackets
}

// watch reads until the deadline of the socket, and then what is still queued.
func (c *capture) watch(packets *os.File, handle func(event, *unix.SockaddrLinklayer)) {
	c.mu.Lock()
	c.packets = packets
	c.handle = handle
	c.buffer = make([]byte, maxCaptured)
	c.fragments = partialPackets{}
	c.mu.Unlock()
	raw, err := packets.SyscallConn()
	for err == nil {
		err = raw.Read(func(fd uintptr) bool { return !errors.Is(c.readQueued(int(fd)), unix.EAGAIN) })
	}
	c.catchUp()
}

// readQueued ends with EAGAIN, unless new packets keep coming.
func (c *capture) readQueued(fd int) error {
	for range maxQueuedPackets {
		if err := c.readPacket(fd); err != nil {
			return err
		}
	}
	return nil
}

func (c *capture) readPacket(fd int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	size, oobSize, _, from, err := unix.Recvmsg(fd, c.buffer, c.oob[:], 0)
	if link, ok := from.(*unix.SockaddrLinklayer); ok && err == nil {
		e := parseEvent(c.fragments.join(c.buffer[:size]))
		e.capturedAt = parseTimestamp(c.oob[:oobSize])
		c.handle(e, link)
	}
	return err
}

// parseTimestamp reads the one message of SO_TIMESTAMPNS (socket(7)). It returns zero without one.
func parseTimestamp(oob []byte) time.Time {
	var stamp unix.Timespec
	if _, err := binary.Decode(oob[min(unix.CmsgLen(0), len(oob)):], binary.NativeEndian, &stamp); err != nil {
		return time.Time{}
	}
	return time.Unix(stamp.Unix())
}

// catchUp handles the packets that the job has sent so far. It returns how many the kernel has dropped since the last call.
func (c *capture) catchUp() (missed uint32) {
	c.mu.Lock()
	packets := c.packets
	c.mu.Unlock()
	_ = jobnet.WithFD(packets, func(fd int) error { // it may be nil or closed
		if counts, err := unix.GetsockoptTpacketStats(fd, unix.SOL_PACKET, unix.PACKET_STATISTICS); err == nil {
			missed = counts.Drops
		}
		return c.readQueued(fd)
	})
	return missed
}
