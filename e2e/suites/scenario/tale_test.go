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

// transcript is a record of a test that somebody who was not there can read.
type transcript struct {
	t    *testing.T
	text strings.Builder
}

func (a *transcript) addLine(format string, args ...any) { fmt.Fprintf(&a.text, format+"\n", args...) }

// recordCommand records a command as its user would type it.
func (a *transcript) recordCommand(who string, args []string) {
	quoted := make([]string, len(args))
	for i, arg := range args {
		quoted[i] = arg
		if strings.ContainsAny(arg, " $;&") {
			quoted[i] = "'" + arg + "'"
		}
	}
	a.addLine("%s$ forgeyard %s", who, strings.Join(quoted, " "))
}

// addHeading begins a part.
func (a *transcript) addHeading(what string) { a.addLine("\n%s\n", what) }

// addDuration tells how long something took.
func (a *transcript) addDuration(what string, d time.Duration) {
	a.addLine("    = %s: %s", what, d.Round(time.Millisecond))
}

// tookAtMost tells it, and how long it may take.
func (a *transcript) tookAtMost(limit time.Duration, what string, d time.Duration) {
	a.t.Helper()
	a.addLine("    = %s: %s (at most %s)", what, d.Round(time.Millisecond), limit)
	require.Less(a.t, d, limit, what)
}

// normalizedText replaces what is another in each run.
func (a *transcript) normalizedText() string {
	text := a.text.String()
	for _, r := range []struct{ what, by string }{
		{`\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d( UTC|Z)?`, "TIME"},
		{`\b[0-9A-HJKMNP-TV-Z]{26}\b`, "ID"},
		{`\b\d{18}\b|\b\d{5,}\.\d+`, "EPOCH"},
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

// requireMatchesFile compares the tale with the one that is stored; UPDATE=1 writes it anew.
func (a *transcript) requireMatchesFile(file string) {
	a.t.Helper()
	a.t.Logf("\n%s", &a.text)
	if os.Getenv("UPDATE") != "" {
		require.NoError(a.t, os.WriteFile(file, []byte(a.normalizedText()), 0o644))
		return
	}
	want, err := os.ReadFile(file)
	require.NoError(a.t, err)
	require.Equal(a.t, string(want), a.normalizedText())
}
