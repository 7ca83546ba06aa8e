package resethook

import (
	"strings"
	"sync"

	"github.com/forgeyard/concurrency/shared/text/safetext"
)

// Bounds of what is kept of a hook's output, in bytes.
const (
	maxOutput = 8 << 10
	maxLine   = 200
)

// tailBuffer keeps the end of what is written to it.
type tailBuffer struct {
	mu   sync.Mutex
	text []byte
}

func (t *tailBuffer) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, b...)
	if more := len(t.text) - maxOutput; more > 0 {
		t.text = append([]byte{}, t.text[more:]...)
	}
	return len(b), nil
}

// String is what was kept, as text that is safe to show.
func (t *tailBuffer) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	lines := strings.Split(strings.ToValidUTF8(string(t.text), " "), "\n")
	for i, line := range lines {
		lines[i] = safetext.ReplaceHidden(line, ' ')
	}
	return strings.Join(lines, "\n")
}

// lastLine returns the last line that is not blank.
func (t *tailBuffer) lastLine() string {
	lines := strings.Split(strings.TrimSpace(t.String()), "\n")
	line := strings.TrimSpace(lines[len(lines)-1])
	if len(line) > maxLine {
		line = strings.ToValidUTF8(line[:maxLine], "") + "..."
	}
	return line
}
