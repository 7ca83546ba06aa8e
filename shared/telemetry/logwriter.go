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
	"github.com/forgeyard/concurrency/shared/plaintext"
)

const (
	// stallTimeout is how long a line may take before the log counts as stalled.
	stallTimeout = 100 * time.Millisecond
	// maxQueuedLines is how many lines a stalled log keeps. Later ones are lost.
	maxQueuedLines = 1000
)

// logWriter writes to a log that may block, such as a pipe that nobody reads. A caller waits
// for its line, but not for a stalled log.
type logWriter struct {
	out     io.Writer
	encoder zapcore.Encoder // of the line that says how many are missing
	clock   clock.Clock
	start   sync.Once
	queue   chan line
	stalled atomic.Bool
	lost    atomic.Int64
}

type line struct {
	text    []byte
	written chan struct{}
}

func newLogWriter(out io.Writer, e zapcore.Encoder, c clock.Clock) *logWriter {
	return &logWriter{out: out, encoder: e, clock: c, queue: make(chan line, maxQueuedLines)}
}

// Write implements io.Writer. It never fails.
func (w *logWriter) Write(text []byte) (int, error) {
	w.start.Do(func() { go w.writeLoop() })
	l := line{text: sanitizeLogEntry(text), written: make(chan struct{})}
	select {
	case w.queue <- l:
	default:
		w.lost.Add(1)
		return len(text), nil
	}
	if w.stalled.Load() {
		return len(text), nil
	}
	late := w.clock.NewTimer(stallTimeout)
	defer late.Stop()
	select {
	case <-l.written:
	case <-late.C():
		w.stalled.Store(true)
	}
	return len(text), nil
}

// sanitizeLogEntry returns a copy of an entry that is safe to show. Both formats write their fields as JSON,
// but the console format writes its message as it is.
func sanitizeLogEntry(entry []byte) []byte {
	text, ended := bytes.CutSuffix(entry, []byte("\n"))
	text = bytes.ReplaceAll(plaintext.JSON(text), []byte("\n"), []byte(`\n`))
	text = bytes.ReplaceAll(text, []byte("\r"), []byte(`\r`))
	if ended {
		text = append(text, '\n')
	}
	return text
}

// writeLoop writes the lines. It ends with the process.
func (w *logWriter) writeLoop() {
	for l := range w.queue {
		_, _ = w.out.Write(l.text) // there is nowhere to report it
		close(l.written)
		if len(w.queue) > 0 {
			continue
		}
		w.stalled.Store(false)
		if n := w.lost.Swap(0); n > 0 {
			w.reportLostLines(n)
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
