package differential_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

// This file draws the scripts of connections, and plays them.

type side int

const (
	client side = iota
	server
)

func (s side) String() string { return [...]string{"the client", "the server"}[s] }
func (s side) other() side    { return 1 - s }

type action string

const (
	sends       action = "sends"
	sendsUrgent action = "sends an urgent byte"
	floods      action = "fills all buffers"
	halfCloses  action = "closes its half"
	stalls      action = "stops reading"
	resumes     action = "reads again"
	closes      action = "closes"
	resets      action = "resets"
	isKilled    action = "is killed"
	// probes sends to an end that has gone, and waits for the reset.
	probes action = "sends after the end"
)

const (
	maxSteps  = 7
	maxSend   = 5000 // all steps together fit into the buffer of an end that does not read
	floodSize = 2 << 20
)

type step struct {
	side   side
	action action
	size   int
}

func (s step) String() string { return fmt.Sprintf("%s %s (%d)", s.side, s.action, s.size) }

func drawSend(r *rand.Rand, s side, a action) step {
	return step{s, a, 1 + r.IntN(choose(r, 80, maxSend))}
}

func drawScript(r *rand.Rand) (script []step) {
	var hasClosed, isStalled [2]bool
	for range r.IntN(maxSteps + 1) {
		s := choose(r, client, server)
		a := choose(r, sends, sends, sends, sends, sendsUrgent, sendsUrgent, floods, halfCloses, stalls, stalls, resumes)
		switch {
		case a == stalls || a == resumes:
			isStalled[s] = a == stalls
			script = append(script, step{s, a, 0})
		case hasClosed[s] || a == floods && isStalled[s.other()]:
		case a == sends:
			script = append(script, drawSend(r, s, a))
		default:
			hasClosed[s] = a == halfCloses
			script = append(script, step{s, a, 0})
		}
	}
	first := choose(r, client, server)
	script = append(script, step{first, choose(r, closes, resets, isKilled), 0})
	last := first.other()
	if !hasClosed[last] && r.IntN(3) > 0 {
		script = append(script, drawSend(r, last, probes))
	}
	return append(script, step{last, resumes, 0})
}

// end is one socket of a connection.
type end struct {
	*net.TCPConn
	side       side
	sent, read int
	isStalled  bool
	hasEnded   bool // its half
	isGone     bool
	hasReadEnd bool
}

// play has both ends of one connection, and what they have seen.
type play struct {
	ends [2]*end
	seen []string
}

func playScript(script []step, clientConn, serverConn *net.TCPConn) (seen []string) {
	p := &play{ends: [2]*end{{TCPConn: clientConn, side: client}, {TCPConn: serverConn, side: server}}}
	for _, e := range p.ends {
		defer e.Close()
		p.noteError(e, "set-up", e.call(func(fd int) error { return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_OOBINLINE, 1) }))
	}
	for _, s := range script {
		p.seen = append(p.seen, s.String())
		p.takeStep(s)
		p.catchUp(p.ends[client])
		p.catchUp(p.ends[server])
	}
	return p.seen
}

func (p *play) note(e *end, format string, args ...any) {
	p.seen = append(p.seen, fmt.Sprintf("  %s: ", e.side)+fmt.Sprintf(format, args...))
}

func (p *play) noteError(e *end, what string, err error) {
	if err != nil {
		p.note(e, "%s: %s", what, describeError(err))
	}
}

// describeError leaves out the addresses.
func describeError(err error) string {
	if errno, isOfKernel := errors.AsType[syscall.Errno](err); isOfKernel {
		return errno.Error()
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return "nothing has come"
	}
	return err.Error()
}

func (p *play) takeStep(s step) {
	e := p.ends[s.side]
	_ = e.SetWriteDeadline(time.Now().Add(patience)) // it is open
	var err error
	switch s.action {
	case sends:
		err = e.send(s.size)
	case sendsUrgent:
		err = e.call(func(fd int) error { return unix.Sendto(fd, makeText(e.sent, 1), unix.MSG_OOB, nil) })
		e.sent++
	case floods:
		err = p.flood(e)
	case halfCloses:
		e.hasEnded = true
		err = e.CloseWrite()
	case stalls, resumes:
		e.isStalled = s.action == stalls
	case closes, resets, isKilled:
		err = e.leave(s.action)
	case probes:
		_ = e.send(s.size) // it fails if the reset has come already
		p.awaitEvent(e, unix.POLLHUP, "reset")
	}
	p.noteError(e, string(s.action), err)
}

// flood lets the other end read only when the sender has to wait.
func (p *play) flood(e *end) error {
	const blockedAfter = 30 * time.Millisecond
	text := makeText(e.sent, floodSize)
	e.sent += floodSize
	_ = e.SetWriteDeadline(time.Now().Add(blockedAfter))
	n, _ := e.Write(text) // the next write has any other error too
	_ = e.SetWriteDeadline(time.Now().Add(patience))
	written := make(chan error)
	go func() {
		_, err := e.Write(text[n:])
		written <- err
	}()
	p.catchUp(p.ends[e.side.other()])
	return <-written
}

// catchUp returns when an end has all that the other one has done: in its kernel, or read.
func (p *play) catchUp(e *end) {
	other := p.ends[e.side.other()]
	switch {
	case e.isGone || e.hasReadEnd:
	case e.isStalled && other.hasEnded:
		p.awaitEvent(e, unix.POLLRDHUP, "end")
	case e.isStalled:
		if !poll.Until(patience, time.Millisecond, func() bool { return e.countUnread() >= other.sent-e.read }) {
			p.note(e, "the data has not come")
		}
	default:
		p.readUntil(e, other)
	}
}

func (p *play) awaitEvent(e *end, event int16, what string) {
	if e.awaitEvents(event)&event == 0 {
		p.note(e, "no %s has come", what)
	}
}

func (p *play) readUntil(e, other *end) {
	buffer := make([]byte, 64<<10)
	for e.read < other.sent || other.hasEnded {
		if e.awaitEvents(unix.POLLIN) == 0 {
			p.note(e, "nothing has come after byte %d", e.read)
			return
		}
		isUrgent := e.askKernel(unix.SIOCATMARK) != 0
		n, err := e.Read(buffer)
		if isUrgent && n > 0 {
			p.note(e, "byte %d is urgent", e.read)
		}
		if !bytes.Equal(buffer[:n], makeText(e.read, n)) {
			p.note(e, "wrong data after byte %d", e.read)
		}
		e.read += n
		if err != nil {
			e.hasReadEnd = true
			p.note(e, "%s after byte %d", describeError(err), e.read)
			return
		}
	}
}

func (e *end) send(size int) error {
	_, err := e.Write(makeText(e.sent, size))
	e.sent += size
	return err
}

func (e *end) leave(how action) error {
	e.hasEnded = true
	e.isGone = true
	switch how {
	case resets:
		return errors.Join(e.SetLinger(0), e.Close())
	case isKilled:
		return e.dieInProcess()
	}
	return e.Close()
}

// dieInProcess leaves the last descriptor to a process, and kills that.
func (e *end) dieInProcess() error {
	file, err := e.File()
	if err != nil {
		return err
	}
	cmd := exec.Command("sleep", "1000")
	cmd.ExtraFiles = []*os.File{file}
	if err := errors.Join(cmd.Start(), file.Close(), e.Close()); err != nil {
		return err
	}
	defer cmd.Wait()
	return cmd.Process.Kill()
}

func (e *end) call(f func(fd int) error) (err error) {
	raw, err := e.SyscallConn()
	if err != nil {
		return err
	}
	closed := raw.Control(func(fd uintptr) { err = f(int(fd)) })
	return errors.Join(closed, err)
}

func (e *end) askKernel(question uint) (answer int) {
	_ = e.call(func(fd int) (err error) { // 0 after an error
		answer, err = unix.IoctlGetInt(fd, question)
		return err
	})
	return answer
}

func (e *end) countUnread() int { return e.askKernel(unix.TIOCINQ) }

// awaitEvents returns none after patience.
func (e *end) awaitEvents(wanted int16) (events int16) {
	_ = e.call(func(fd int) error { // none after an error
		polled := []unix.PollFd{{Fd: int32(fd), Events: wanted}}
		for {
			if _, err := unix.Poll(polled, int(patience.Milliseconds())); !errors.Is(err, unix.EINTR) {
				events = polled[0].Revents
				return err
			}
		}
	})
	return events
}

// readByte is for a connection outside a script.
func readByte(c *net.TCPConn) error {
	_ = c.SetReadDeadline(time.Now().Add(patience)) // it is open
	defer c.SetReadDeadline(time.Time{})
	_, err := io.ReadFull(c, make([]byte, 1))
	return err
}
