//go:build linux

package delivery

import (
	"errors"
	"io"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
)

// IdleTime is how long a sender must have been silent to count as idle, unless it has got a response.
const IdleTime = 250 * time.Millisecond

// maxBufferedBytes is more than a reader between the socket and the Meter keeps, such as that of TLS.
const maxBufferedBytes = 64 << 10

// Sender is the job's side of a stream.
type Sender struct {
	// Reader reads Socket, possibly through a buffer.
	Reader interface {
		io.Reader
		SetReadDeadline(time.Time) error
	}
	Socket syscall.Conn
	// Buffered is how many bytes Reader has already taken from Socket.
	Buffered int
	// CountQueued returns the bytes in the send queue at the other end of Socket, or false if that cannot be read.
	CountQueued func() (bytes int64, isKnown bool)
	// OnData is called after each read that has returned data.
	OnData func()
}

// Meter is the Source of one direction of a connection. One goroutine reads the stream through it, and must have
// written each piece to the receiver before it reads again. Use NewMeter.
type Meter struct {
	clock  clock.Clock
	sender Sender

	receiver        atomic.Pointer[syscall.Conn] // nil before SetReceiver
	hasResponded    atomic.Bool                  // the receiver has sent something since the last data
	hasDropped      atomic.Bool
	hasReceiverLeft atomic.Bool // see NoteReceiverGone

	// reading guards all that follows. HasBacklog must not block, so it reads the first three without that.
	reading     interruptibleCall
	read        atomic.Int64
	forwarded   atomic.Int64
	hasEnded    atomic.Bool // the sender has ended its half, or EndIfIdle has
	isWaiting   bool        // the last read has found nothing
	wasLastFull bool        // the last data has filled the buffer
	lastDataAt  boottime.Instant
	lastBurstAt boottime.Instant // when the sender was last faster than this reader
}

// NewMeter takes the read deadline of the sender for itself.
func NewMeter(c clock.Clock, s Sender) *Meter {
	return &Meter{clock: c, sender: s, reading: interruptibleCall{setDeadline: s.Reader.SetReadDeadline}}
}

// SetReceiver names the socket to which the stream is written. Call it before the first Read.
func (m *Meter) SetReceiver(socket syscall.Conn) { m.receiver.Store(&socket) }

// NoteResponse records that the receiver has sent something.
func (m *Meter) NoteResponse() { m.hasResponded.Store(true) }

// NoteReceiverGone records that the receiver has said in its protocol that it reads no more.
func (m *Meter) NoteReceiverGone() { m.hasReceiverLeft.Store(true) }

// Read implements io.Reader.
func (m *Meter) Read(b []byte) (n int, err error) {
	read := func() error {
		n, err = m.readLocked(b)
		return err
	}
	for m.reading.run(read) && n == 0 {
	}
	if n == 0 {
		return 0, err
	}
	m.sender.OnData()
	return n, nil // an error comes again
}

func (m *Meter) readLocked(b []byte) (int, error) {
	m.forwarded.Store(m.read.Load())
	if m.hasEnded.Load() {
		return 0, io.EOF
	}
	n, err := m.sender.Reader.Read(b)
	m.isWaiting = n == 0
	switch {
	case n > 0:
		m.noteDataLocked(n, n == len(b))
	case err != nil && !errors.Is(err, os.ErrDeadlineExceeded):
		m.hasEnded.Store(true)
	}
	return n, err
}

func (m *Meter) noteDataLocked(n int, isFull bool) {
	m.read.Add(int64(n))
	m.hasResponded.Store(false)
	m.lastDataAt = m.clock.Boot()
	if isFull || m.wasLastFull {
		m.lastBurstAt = m.lastDataAt
	}
	m.wasLastFull = isFull
}

// Measure implements Source. After a drop it stays pending, so that nobody takes the stream for delivered before its
// owner has recorded the failure.
func (m *Meter) Measure() (p Progress) {
	if m.isReceiverGone() {
		return PendingIf(m.HasDropped())
	}
	m.reading.inspect(func() {
		forwarded := m.forwarded.Load()
		p.Sent = m.read.Load() + m.estimateUnreadLocked()
		p.Delivered = forwarded
		if receiver := m.receiver.Load(); receiver != nil {
			p.Delivered = max(forwarded-CountUnacked(*receiver), 0)
			p.Taken = CountTaken(*receiver, forwarded)
		}
	})
	if m.HasDropped() { // last, because a socket that was cut has empty queues
		return PendingIf(true)
	}
	return p
}

// isReceiverGone reports whether the receiver has ended the connection, so that it would not get the rest directly
// either.
func (m *Meter) isReceiverGone() bool {
	receiver := m.receiver.Load()
	return m.hasReceiverLeft.Load() || receiver != nil && isEndedByPeer(*receiver)
}

// estimateUnreadLocked returns at least the number of bytes that the sender has written, and Read has not returned.
// It asks the queues in the order in which bytes pass them, so it misses none that moves meanwhile.
func (m *Meter) estimateUnreadLocked() int64 {
	if m.hasEnded.Load() {
		return 0
	}
	queued, isKnown := m.sender.CountQueued()
	unread := m.countUnread()
	if m.read.Load() > 0 && !m.isWaiting {
		unread += maxBufferedBytes
	}
	mayHaveQueued := unread > 0 || m.isRecent(m.lastBurstAt)
	if !isKnown && mayHaveQueued {
		queued = maxSendQueue()
	}
	return queued + unread
}

func (m *Meter) countUnread() int64 {
	buffered := max(int64(m.sender.Buffered)-m.read.Load(), 0)
	return buffered + CountUnread(m.sender.Socket)
}

func (m *Meter) isRecent(at boottime.Instant) bool {
	return at != 0 && m.clock.Boot().Sub(at) < IdleTime
}

// HasBacklog reports whether a cut would drop bytes that the receiver could still take. It does not block.
func (m *Meter) HasBacklog() bool {
	if m.isReceiverGone() {
		return false
	}
	if !m.hasEnded.Load() && m.countUnread() > 0 {
		return true
	}
	if m.read.Load() > m.forwarded.Load() {
		return true
	}
	receiver := m.receiver.Load()
	return receiver != nil && HasUnackedData(*receiver)
}

// NoteCut must precede a cut for which the receiver has given no reason. It does not block.
func (m *Meter) NoteCut() {
	if m.HasBacklog() {
		m.NoteDrop()
	}
}

// NoteDrop is NoteCut for a sender that is known to be in the middle of its data.
func (m *Meter) NoteDrop() {
	if !m.isReceiverGone() {
		m.hasDropped.Store(true)
	}
}

// HasDropped reports whether a cut has dropped bytes.
func (m *Meter) HasDropped() bool { return m.hasDropped.Load() }

// EndIfIdle makes Read return io.EOF from now on, unless the sender is in the middle of its data. It reports whether
// the stream has ended, in this way or by its sender.
func (m *Meter) EndIfIdle() bool {
	m.reading.inspect(func() {
		if m.isIdleLocked() {
			m.hasEnded.Store(true)
		}
	})
	return m.hasEnded.Load()
}

// IsBusy reports whether the sender is in the middle of data that the receiver could still take.
func (m *Meter) IsBusy() (isBusy bool) {
	if m.hasEnded.Load() || m.isReceiverGone() {
		return false
	}
	m.reading.inspect(func() { isBusy = !m.isIdleLocked() })
	return isBusy
}

func (m *Meter) isIdleLocked() bool {
	hasPaused := m.hasResponded.Load() || !m.isRecent(m.lastDataAt)
	return hasPaused && m.estimateUnreadLocked() == 0
}
