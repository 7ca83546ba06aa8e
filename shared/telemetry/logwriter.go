package telemetry

import (
	"bytes"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/text/safetext"
)

const (
	// stallTimeout is how long a line may take before the log counts as stalled.
	stallTimeout = 100 * time.Millisecond
	// maxQueuedLines is how many lines a stalled log keeps. Later ones are lost.
	maxQueuedLines = 1000
	// flushDelay is how long a line waits for others, so that they share one system call.
	flushDelay = 10 * time.Millisecond
	// maxWriteSize is PIPE_BUF of Linux: a longer write to a pipe can be mixed with that of another
	// process (pipe(7)).
	maxWriteSize = 4096
)

// logWriter writes to a log that may block, such as a pipe that nobody reads. Write only queues a
// line. Sync waits for the queued lines, but not for a stalled log.
type logWriter struct {
	out     io.Writer
	encoder zapcore.Encoder // of the line that says how many are missing
	clock   clock.Clock
	start   sync.Once
	queue   chan line
	flush   chan struct{} // of capacity 1: ends the flushDelay
	stalled atomic.Bool
	lost    atomic.Int64
}

// line is a text, or the mark of a Sync.
type line struct {
	text    []byte
	written chan struct{} // of a mark: closed when the lines before it are written
}

func newLogWriter(out io.Writer, e zapcore.Encoder, c clock.Clock) *logWriter {
	return &logWriter{out: out, encoder: e, clock: c, queue: make(chan line, maxQueuedLines), flush: make(chan struct{}, 1)}
}

// Write implements io.Writer. It never fails.
func (w *logWriter) Write(text []byte) (int, error) {
	if !w.tryEnqueue(line{text: sanitizeLogEntry(text)}) {
		w.lost.Add(1)
	}
	if len(w.queue) > maxQueuedLines/2 { // a burst must not lose lines while the log is being read
		return len(text), w.Sync()
	}
	return len(text), nil
}

func (w *logWriter) tryEnqueue(l line) bool {
	w.start.Do(func() { go w.writeLoop() })
	select {
	case w.queue <- l:
		return true
	default:
		return false
	}
}

// Sync implements zapcore.WriteSyncer. It never fails.
func (w *logWriter) Sync() error {
	mark := line{written: make(chan struct{})}
	queued := !w.stalled.Load() && w.tryEnqueue(mark)
	select {
	case w.flush <- struct{}{}:
	default:
	}
	if !queued {
		return nil
	}
	late := w.clock.NewTimer(stallTimeout)
	defer late.Stop()
	select {
	case <-mark.written:
	case <-late.C():
		w.stalled.Store(true)
	}
	return nil
}

// syncAfterWarning is a hook of the logger. The process may be killed right after a warning.
func (w *logWriter) syncAfterWarning(e zapcore.Entry) error {
	if e.Level < zapcore.WarnLevel {
		return nil
	}
	return w.Sync()
}

// sanitizeLogEntry returns a copy of an entry that is safe to show. Both formats write their fields as JSON,
// but the console format writes its message as it is.
func sanitizeLogEntry(entry []byte) []byte {
	text, ended := bytes.CutSuffix(entry, []byte("\n"))
	if isPlainObject(text) {
		return bytes.Clone(entry)
	}
	text = bytes.ReplaceAll(safetext.JSON(text), []byte("\n"), []byte(`\n`))
	text = bytes.ReplaceAll(text, []byte("\r"), []byte(`\r`))
	if ended {
		text = append(text, '\n')
	}
	return text
}

// isPlainObject reports whether text is a JSON object that needs no escape, as most entries are. It has
// only printable ASCII, and no # that could begin a command of a CI system.
func isPlainObject(text []byte) bool {
	for _, c := range text {
		if c < ' ' || c > '~' || c == '#' {
			return false
		}
	}
	return bytes.HasPrefix(text, []byte("{"))
}

// writeLoop writes the lines. It ends with the process.
func (w *logWriter) writeLoop() {
	buffer := make([]byte, 0, maxWriteSize)
	for first := range w.queue {
		delay := w.clock.NewTimer(flushDelay)
		select {
		case <-delay.C():
		case <-w.flush:
		}
		delay.Stop()
		w.drainQueue(first, buffer)
		w.stalled.Store(false)
		if n := w.lost.Swap(0); n > 0 {
			w.reportLostLines(n)
		}
	}
}

// drainQueue writes l and the lines behind it. It splits no line.
func (w *logWriter) drainQueue(l line, buffer []byte) {
	write := func() {
		if len(buffer) > 0 {
			_, _ = w.out.Write(buffer) // there is nowhere to report it
		}
		buffer = buffer[:0]
	}
	for {
		if l.written != nil || len(buffer)+len(l.text) > maxWriteSize {
			write()
		}
		buffer = append(buffer, l.text...)
		if l.written != nil {
			close(l.written)
		}
		if len(w.queue) == 0 {
			write()
		}
		select {
		case l = <-w.queue:
		default:
			return
		}
	}
}

func (w *logWriter) reportLostLines(n int64) {
	text, err := w.encoder.EncodeEntry(
		zapcore.Entry{Level: zapcore.WarnLevel, Time: w.clock.Now(), Message: "lines of the log are missing here, because nobody read it"},
		[]zapcore.Field{zap.Int64("lines", n)},
	)
	if err != nil {
		return
	}
	_, _ = w.out.Write(text.Bytes())
	text.Free()
}
