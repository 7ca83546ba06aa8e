package device

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"
)

// Writer is who writes to a board: the holder of an epoch, and after him whoever
// resets the board under that epoch.
type Writer struct {
	Epoch uint64
	Reset bool
}

func (w Writer) isBefore(other Writer) bool {
	if w.Epoch != other.Epoch {
		return w.Epoch < other.Epoch
	}
	return !w.Reset && other.Reset
}

// String says it in words.
func (w Writer) String() string {
	if w.Reset {
		return fmt.Sprintf("the reset under epoch %d", w.Epoch)
	}
	return fmt.Sprintf("the holder of epoch %d", w.Epoch)
}

// Entry is what a board saw.
type Entry struct {
	At     time.Time
	Board  string
	Host   string // address that it came from
	Writer Writer
	Text   string
	Left   bool     // the writer's connection has ended; there is no text
	Beside []Writer // whose connections were open at that moment
}

// Lab is a number of boards with one log. The zero value is ready.
type Lab struct {
	mu     sync.Mutex
	log    []Entry
	more   chan struct{} // closed at the next entry
	boards []*Board
}

// Serve makes a board of what is sent to a listener.
func (l *Lab) Serve(listener net.Listener, name string) *Board {
	b := &Board{lab: l, name: name, listener: listener}
	l.mu.Lock()
	l.boards = append(l.boards, b)
	l.mu.Unlock()
	go b.acceptConnections()
	return b
}

// Unplug ends the connections of a host that has lost its power: it cannot.
func (l *Lab) Unplug(host string) {
	l.mu.Lock()
	boards := slices.Clone(l.boards)
	l.mu.Unlock()
	for _, b := range boards {
		b.hangUp(func(c *conn) bool { return c.host == host })
	}
}

func (l *Lab) addEntry(e Entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.At = time.Now()
	l.log = append(l.log, e)
	if l.more != nil {
		close(l.more)
		l.more = nil
	}
}

// Log returns what every board saw, in order.
func (l *Lab) Log() []Entry {
	log, _ := l.readLog()
	return log
}

func (l *Lab) readLog() ([]Entry, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.more == nil {
		l.more = make(chan struct{})
	}
	return slices.Clone(l.log), l.more
}

// Await returns the first entry that is wanted, as soon as it is there.
func (l *Lab) Await(ctx context.Context, wanted func(Entry) bool) (Entry, error) {
	for {
		log, more := l.readLog()
		if i := slices.IndexFunc(log, wanted); i >= 0 {
			return log[i], nil
		}
		select {
		case <-more:
		case <-ctx.Done():
			return Entry{}, fmt.Errorf("no board saw it: %w", context.Cause(ctx))
		}
	}
}

// Judge is the oracle: it returns an error when a writer came back after another
// one or after a reset, or wrote while another one was connected.
func Judge(log []Entry) error {
	last := map[string]Writer{}
	for i, e := range log {
		if e.Left {
			continue
		}
		if e.Writer.isBefore(last[e.Board]) {
			return fmt.Errorf("entry %d: %s got %q from %s after %s", i, e.Board, e.Text, e.Writer, last[e.Board])
		}
		if len(e.Beside) > 0 {
			return fmt.Errorf("entry %d: %s got %q from %s while %s was connected", i, e.Board, e.Text, e.Writer, e.Beside[0])
		}
		last[e.Board] = e.Writer
	}
	return nil
}
