package scenario_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

// acts finds what a terminal or a CI system would not show as text. Tabs separate the columns of the log.
var acts = regexp.MustCompile(`(?m)[\x00-\x08\x0b-\x1f\x7f-\x9f\p{Cf}\p{Zl}\p{Zp}]|^\s*(::|--- |forged)|##(vso|teamcity)?\[`)

// hostileTexts returns texts for a field, the worst first. A field that refuses one gets the next.
func hostileTexts(field string) []string {
	printable := "::error::" + field + "-was-here ##[group]##vso[task.complete]##teamcity[buildStop]"
	lines := printable + "\u200b\u202e\u2028\r\t\nforged line\n::error::x\n--- y"
	escapes := lines + "\x1b[2J\u009bsection_start:1:a\r\x1b[0K"
	return []string{escapes + "\xff", escapes, lines, printable + "\u200b", printable}
}

// hostileTextBench sends hostile texts to a stack, and checks all that comes back.
type hostileTextBench struct {
	*queue
	fields []string        // whose text was accepted
	shown  strings.Builder // by the views
}

func (x *hostileTextBench) checkOutput(where, output string) string {
	x.t.Helper()
	require.True(x.t, utf8.ValidString(output), "%s: %q", where, output)
	require.Empty(x.t, acts.FindString(output), "%s: %q", where, output)
	return output
}

// runWithText runs a command line. The word TEXT in it stands for text.
func (x *hostileTextBench) runWithText(line, text string) (int, string) {
	x.t.Helper()
	args := strings.Fields(line)
	for i := range args {
		args[i] = strings.ReplaceAll(strings.ReplaceAll(args[i], "DIE", "kill -9 $$"), "TEXT", text)
	}
	code, said := x.b.runForgeyard(x.nodes[0], args...)
	return code, x.checkOutput(line, said)
}

// sendHostileTexts runs a command line with each hostile text until it succeeds.
func (x *hostileTextBench) sendHostileTexts(field, line string) {
	x.t.Helper()
	var said string
	for _, text := range hostileTexts(field) {
		var code int
		code, said = x.runWithText(line, text)
		if code == 0 {
			x.fields = append(x.fields, field)
			return
		}
	}
	require.Fail(x.t, "no text was accepted", "%s: %s", line, said)
}

// printViews prints every view in every format.
func (x *hostileTextBench) printViews(scopes ...string) {
	x.t.Helper()
	views := []string{
		"sidecar status", "concurrency leases --ended", "concurrency waiters --ended", "concurrency reservations --ended", "concurrency effects",
		"concurrency idempotency", "concurrency blocked", "concurrency nodes", "concurrency audit", "concurrency status",
	}
	for _, scope := range scopes {
		views = append(views, "concurrency explain "+scope, "concurrency evidence "+scope, "concurrency audit "+scope)
	}
	for _, view := range views {
		for _, format := range []string{"table", "json", "yaml"} {
			code, said := x.runWithText(view+" -o "+format, "")
			require.Zero(x.t, code, said)
			x.shown.WriteString(said)
		}
	}
}

// diagnosesAndReopens closes one more scope, lets the doctor find all, and reopens that one.
func (x *hostileTextBench) diagnosesAndReopens() {
	const gone = "acme/environment:gone"
	x.runWithText("run --scope "+gone+" --holder run:TEXT -- sh -c DIE", hostileTexts("gone")[3])
	require.Eventually(x.t, func() bool { // the doctor answers from one run for some seconds
		_, found := x.b.runForgeyard(x.nodes[0], "concurrency", "doctor")
		return strings.Contains(found, "gone-was-here")
	}, 3*time.Minute, 200*time.Millisecond)
	for _, format := range []string{"table", "json", "yaml"} {
		_, found := x.runWithText("concurrency doctor -o "+format, "")
		require.Contains(x.t, found, "unknown-was-here")
	}
	for _, text := range hostileTexts("refused") {
		x.runWithText("concurrency reopen TEXT --seen x", text)
		x.runWithText("concurrency reopen "+gone+" --seen x --effect TEXT --outcome failed", text)
		x.runWithText("concurrency reopen "+gone+" --seen x --without TEXT", text)
	}
	x.sendHostileTexts("checked", "concurrency reopen "+gone+" --seen TEXT --outcome failed --effect "+x.b.restAPI().listEffectIDs(gone)[0])
	x.printViews(gone)
}

// Promise: A reason, name or note that one user has entered is shown as plain text in the terminals and job logs of
// other users, and in the logs of the daemons. It cannot start a line, control the terminal, or give a command to
// GitHub Actions, Azure Pipelines, TeamCity, GitLab or Buildkite.
// Limit: The output of your own command passes unchanged. Letters that look alike are not told apart, and a pattern
// that your pipeline looks for in its log can still match.
func TestUsersTextStaysText(t *testing.T) {
	t.Parallel()
	t.Run("sites", textOfSites)
	const (
		prod  = "acme/environment:prod"
		lost  = "acme/environment:lost"
		board = "acme/device:board"
	)
	x := &hostileTextBench{queue: startBlocking(t)}
	api := x.b.restAPI()

	x.sendHostileTexts("holder", "run --scope "+prod+" --ordinal 9 --holder run:TEXT -- true")
	x.sendHostileTexts("lineage", "run --scope "+prod+" --lineage TEXT -- true")
	x.sendHostileTexts("by", "run --scope "+prod+" --by TEXT -- true")
	for _, text := range hostileTexts("link") { // a link takes few characters, so it may refuse all
		x.runWithText("run --scope "+prod+" --link https://ci.example/TEXT --operation TEXT -- true", text)
		x.runWithText("run --scope "+prod+" --link https://ci.example/?TEXT -- TEXT", strings.ReplaceAll(text, " ", ""))
		x.runWithText("concurrency explain TEXT", text)
	}
	x.sendHostileTexts("ordinal", "concurrency lower-ordinal "+prod+" --from 9 --to 1 --reason TEXT")
	x.sendHostileTexts("freeze", "concurrency freeze "+prod+" --until 1h --reason TEXT")
	code, refused := x.runWithText("run --scope "+prod+" -- true", "")
	require.NotZero(t, code)
	require.Contains(t, refused, `freeze-was-here ##\x5bgroup]`)
	require.Contains(t, refused, `\u202e\u2028\r\t\nforged line\n::error::x`)
	x.sendHostileTexts("override", "run --scope "+prod+" --override-freeze TEXT -- true")
	x.sendHostileTexts("drain", "concurrency drain "+board+" --cause other --note TEXT")
	x.printViews(prod, board)
	x.sendHostileTexts("unfreeze", "concurrency unfreeze "+prod+" --reason TEXT")
	x.sendHostileTexts("undrain", "concurrency undrain "+board+" --reason TEXT")
	x.sendHostileTexts("reserve", "concurrency reserve "+board+" --for 1h --reason TEXT")
	x.sendHostileTexts("owner", "concurrency reserve "+board+"-2 --for 1h --owner TEXT")
	x.sendHostileTexts("release", fmt.Sprint("concurrency reservations release ", api.mustCall("ListReservations", fields{"scope": board + "-2"}, "reservations", "id"), " --reason TEXT"))
	x.sendHostileTexts("effect", "run --scope "+prod+" -- forgeyard effect --provider TEXT --operation TEXT --key TEXT -- true")
	x.sendHostileTexts("subject", "once --operation acme/publish --subject TEXT --key TEXT -- true")

	x.runWithText("once --operation acme/publish --subject shop --key 1 -- sh -c DIE", "")
	x.sendHostileTexts("result", fmt.Sprint("concurrency idempotency resolve ", api.mustCall("ListIdempotency", fields{"state": "unknown"}, "records", "attempt"), " --outcome succeeded --seen TEXT --ref TEXT"))
	_, repeated := x.runWithText("once --operation acme/publish --subject shop --key 1 -- sh -c DIE", "")
	require.Contains(t, repeated, "\n"+`\x3a:error::result-was-here`)

	x.runWithText("run --scope "+lost+" -- forgeyard effect --provider git --operation TEXT -- sh -c DIE", hostileTexts("unknown")[3])
	x.diagnosesAndReopens()
	x.sendHostileTexts("reconcile", "concurrency reconcile "+lost+" --reason TEXT")
	for _, effect := range api.listEffectIDs(lost) {
		x.sendHostileTexts("seen", "concurrency resolve "+lost+" --outcome failed --seen TEXT --effect "+effect)
	}
	x.printViews(lost)
	x.sendHostileTexts("reopen", "concurrency resolve "+lost+" --reopen TEXT")

	running := x.startRun(0, "", "--scope", prod, "--holder", "run:"+hostileTexts("running")[3])
	running.waitUntilStarted()
	_, busy := x.runWithText("run --scope "+prod+" -- true", "")
	require.Contains(t, busy, "running-was-here")
	waiting := x.startRun(0, "", "--scope", prod, "--wait", "5m", "--holder", "run:"+hostileTexts("waiting")[3])
	request := waiting.waitUntilQueued()
	x.sendHostileTexts("priority", "concurrency prioritize "+request+" --priority 1 --reason TEXT")
	_, explained := x.runWithText("concurrency explain "+request, "")
	require.Contains(t, explained, "running-was-here")
	x.printViews(prod)
	require.NoError(t, waiting.cmd.Process.Signal(os.Interrupt))
	require.Contains(t, x.checkOutput("the job that waited", waiting.requireExit(130)), "running-was-here")
	x.sendHostileTexts("force", fmt.Sprint("concurrency force-release "+prod+" --reason TEXT --epoch ", api.mustCall("GetScope", fields{"id": prod}, "holder", "epoch")))
	for running.out.Scan() { // until its command was ended
	}
	require.Contains(t, x.checkOutput("the job that was released by force", running.requireExit(115)), "force-was-here")
	x.sendHostileTexts("revoke", "concurrency nodes revoke node-a --reason TEXT")
	x.sendHostileTexts("restore", "concurrency nodes restore node-a --reason TEXT")
	x.printViews(prod, lost, board)

	for _, operation := range []string{"GetScope", "ListAudit", "ListReservations"} {
		_, text := api.tryCall(operation, fields{"id": prod, "scope": prod, "ended": true})
		x.checkOutput(operation, string(text))
	}
	require.Contains(t, x.checkLogs(), "force-was-here")
	shown := x.shown.String()
	require.Empty(t, slices.DeleteFunc(x.fields, func(field string) bool { return strings.Contains(shown, field+"-was-here") }), "never shown")
}

// checkLogs returns the logs of the authority and the sidecar.
func (x *hostileTextBench) checkLogs() (logs string) {
	for _, path := range []string{x.b.Authority.Log, x.nodes[0].Log} {
		text, err := os.ReadFile(path)
		require.NoError(x.t, err)
		logs += x.checkOutput(path, string(text))
	}
	return logs
}
