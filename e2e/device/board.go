package device

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Board is one device. Use Lab.Serve.
type Board struct {
	lab      *Lab
	name     string
	listener net.Listener

	mu      sync.Mutex
	conns   []*conn // in the order in which they came, ended ones too
	apps    []string
	bricked bool
	reset   func()
}

// OnReset says what the next resets do before anything else.
func (b *Board) OnReset(work func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reset = work
}

// Close ends the board and its connections.
func (b *Board) Close() {
	b.listener.Close()
	b.hangUp(func(*conn) bool { return true })
}

func (b *Board) hangUp(whom func(*conn) bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range b.conns {
		if whom(c) {
			c.Close()
		}
	}
}

func (b *Board) acceptConnections() {
	for {
		got, err := b.listener.Accept()
		if err != nil {
			return
		}
		host, _, _ := net.SplitHostPort(got.RemoteAddr().String()) // the kernel wrote it
		c := &conn{TCPConn: got.(*net.TCPConn), in: bufio.NewReader(got), board: b, host: host, ended: make(chan struct{})}
		b.mu.Lock()
		b.conns = append(b.conns, c)
		b.mu.Unlock()
		go c.serve()
	}
}

// conn is one connection of a writer.
type conn struct {
	*net.TCPConn
	in    *bufio.Reader
	board *Board
	host  string
	ended chan struct{} // closed when everything that came is in the log

	writer Writer // guarded by the board's mutex; zero before he has said who he is
}

// serve reads on when an answer finds nobody any more: what came before the end
// counts all the same.
func (c *conn) serve() {
	defer close(c.ended)
	defer c.Close()
	for {
		text, err := receiveText(c.in)
		if err != nil {
			break
		}
		_ = sendReply(c, text, c.runCommand)
		if text == "console:" {
			c.serveConsole()
			break
		}
	}
	if w := c.updateWriter(Writer{}); w != (Writer{}) {
		c.board.lab.addEntry(Entry{Board: c.board.name, Host: c.host, Writer: w, Left: true})
	}
}

// runCommand runs one command. The first one introduces the writer, and writes nothing.
func (c *conn) runCommand(text string) (string, error) {
	verb, rest, _ := strings.Cut(text, ":")
	if verb == "host" {
		epoch, err := strconv.ParseUint(rest, 10, 64)
		c.updateWriter(Writer{Epoch: epoch})
		return "", err
	}
	w := c.updateWriter(Writer{})
	if w == (Writer{}) {
		return "", errors.New("who are you? say host:EPOCH first")
	}
	if verb == "reset" {
		c.updateWriter(Writer{Epoch: w.Epoch, Reset: true})
	}
	c.logWrite(text)
	return c.board.runCommand(verb, rest)
}

// updateWriter returns the writer, after a change unless w is zero.
func (c *conn) updateWriter(w Writer) Writer {
	c.board.mu.Lock()
	defer c.board.mu.Unlock()
	if w != (Writer{}) {
		c.writer = w
	}
	return c.writer
}

// logWrite puts what came into the log, behind all that earlier connections have
// brought.
func (c *conn) logWrite(text string) {
	e := Entry{Board: c.board.name, Host: c.host, Writer: c.updateWriter(Writer{}), Text: text}
	for _, other := range c.earlierConns() {
		if !isEstablished(other) {
			<-other.ended
		} else if w := other.updateWriter(Writer{}); w != (Writer{}) && w != e.Writer {
			e.Beside = append(e.Beside, w)
		}
	}
	c.board.lab.addEntry(e)
}

func (c *conn) earlierConns() []*conn {
	c.board.mu.Lock()
	defer c.board.mu.Unlock()
	return slices.Clone(c.board.conns[:slices.Index(c.board.conns, c)])
}

// serveConsole reads lines until the connection ends.
func (c *conn) serveConsole() {
	for {
		line, err := c.in.ReadString('\n')
		if err != nil {
			return
		}
		c.logWrite(strings.TrimSpace(line))
		_, _ = fmt.Fprintf(c, "%s$ %s", c.board.name, line) // he may be gone
	}
}

func (b *Board) runCommand(verb, rest string) (string, error) {
	switch verb {
	case "install":
		b.installApps(rest)
	case "shell":
		if rest == "apps" {
			return cmp.Or(strings.Join(b.installApps(), " "), "none"), nil
		}
	case "brick":
		b.mu.Lock()
		defer b.mu.Unlock()
		b.bricked = true
	case "console":
	case "reset":
		return "", b.resetState()
	default:
		return "", fmt.Errorf("%s: unknown command", verb)
	}
	return "", nil
}

// installApps returns what is installed then.
func (b *Board) installApps(apps ...string) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.apps = append(b.apps, apps...)
	return slices.Clone(b.apps)
}

func (b *Board) resetState() error {
	b.mu.Lock()
	work := b.reset
	b.mu.Unlock()
	if work != nil {
		work()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.bricked {
		b.bricked = false // somebody flashes it by hand
		return errors.New("no answer from the bootloader")
	}
	b.apps = nil
	return nil
}
