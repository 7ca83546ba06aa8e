package scenario_test

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// tale is a transcript that somebody who was not there can read.
type tale struct {
	t    *testing.T
	text strings.Builder
}

func (a *tale) tell(format string, args ...any) { fmt.Fprintf(&a.text, format+"\n", args...) }

// recordCommand records a command as its user would type it.
func (a *tale) recordCommand(who string, args []string) {
	quoted := make([]string, len(args))
	for i, arg := range args {
		if quoted[i] = arg; strings.ContainsAny(arg, " $;&") {
			quoted[i] = "'" + arg + "'"
		}
	}
	a.tell("%s$ forgeyard %s", who, strings.Join(quoted, " "))
}

// scene begins a part.
func (a *tale) scene(what string) { a.tell("\n%s\n", what) }

// took tells how long something took.
func (a *tale) took(what string, d time.Duration) {
	a.tell("    = %s: %s", what, d.Round(time.Millisecond))
}

// tookAtMost tells it, and how long it may take.
func (a *tale) tookAtMost(limit time.Duration, what string, d time.Duration) {
	a.t.Helper()
	a.tell("    = %s: %s (at most %s)", what, d.Round(time.Millisecond), limit)
	require.Less(a.t, d, limit, what)
}

// stable replaces what is another in each run.
func (a *tale) stable() string {
	text := a.text.String()
	for _, r := range []struct{ what, by string }{
		{`\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d( UTC|Z)?`, "TIME"},
		{`\b\d\d:\d\d:\d\d UTC`, "TIME"},
		{`\b[0-9A-HJKMNP-TV-Z]{26}\b`, "ID"},
		{`\b\d{18}\b`, "EPOCH"},
		{`\b(demo|sh)-\d+`, "$1-PID"},
		{`\b127(\.\d+){3}:\d+`, "ADDRESS"},
		{`\b59m[\d.]+s`, "1h0m0s"}, // some of the hour is over
		{`(?m)^(    = .*): [0-9.ms]+`, "$1: DURATION"},
		{`(\S) {3,}`, "$1  "}, // what stood in columns does not any more
	} {
		text = regexp.MustCompile(r.what).ReplaceAllString(text, r.by)
	}
	return text
}

// matches compares the tale with the one that is stored; UPDATE=1 writes it anew.
func (a *tale) matches(file string) {
	a.t.Helper()
	a.t.Logf("\n%s", &a.text)
	if os.Getenv("UPDATE") != "" {
		require.NoError(a.t, os.WriteFile(file, []byte(a.stable()), 0o644))
		return
	}
	want, err := os.ReadFile(file)
	require.NoError(a.t, err)
	require.Equal(a.t, string(want), a.stable())
}
