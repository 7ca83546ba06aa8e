package telemetry

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
)

func TestOneUnsafeCharacterInAnEntryIsEscaped(t *testing.T) {
	t.Parallel()
	for entry, want := range map[string]string{
		`{"a":"plain"}`: `{"a":"plain"}`,
		`{"a":"##[b]"}`: `{"a":"##\u005bb]"}`,
		"{\x7f}":        `{\u007f}`,
		"{\u202e}":      `{\u202e}`,
		"{\n}":          `{\n}`,
		"::error::":     `\u003a:error::`,
	} {
		buffer := []byte(entry + "\n")
		got := sanitizeLogEntry(buffer)
		clear(buffer) // the logger reuses it
		require.Equal(t, want+"\n", string(got))
	}
}

func TestUsersTextStaysInItsLineOfTheConsoleLog(t *testing.T) {
	t.Parallel()
	const text = "a\r\n::error::\x1b[2J\u202e##[group]"
	var out bytes.Buffer
	console := zapcore.NewConsoleEncoder(zapcore.EncoderConfig{MessageKey: "msg"})
	w := newLogWriter(&out, console, clocktest.New(time.Unix(0, 0))) // its timer never fires, so Sync waits for the line
	zap.New(zapcore.NewCore(console, zapcore.AddSync(w), zap.InfoLevel)).Info(text, zap.String("reason", text))
	require.NoError(t, w.Sync())
	const shown = `a\r\n::error::\u001b[2J\u202e##\u005bgroup]`
	require.Equal(t, shown+"\t"+`{"reason": "`+shown+`"}`+"\n", out.String())
}
