//go:build linux

package once

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/shared/text/textfile"
	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/process/privatedir"
	"github.com/forgeyard/concurrency/sidecar/internal/process/shell"
)

// resultVariable names the file into which the command writes its result.
const resultVariable = cli.OwnPrefix + "RESULT"

const resultFolder = privatedir.Kind("forgeyard-out-")

// resultFile is the file that resultVariable names.
type resultFile struct{ path string }

func newResultFile() (resultFile, error) {
	const name = "result"
	dir, err := resultFolder.Make(func(dir string) error { return os.WriteFile(filepath.Join(dir, name), nil, 0o600) })
	if err != nil {
		return resultFile{}, fmt.Errorf("make a file for the result: %w", err)
	}
	return resultFile{path: filepath.Join(dir, name)}, nil
}

// readLastLine returns the last line that is not blank, truncated as other callers will get it.
func (r resultFile) readLastLine() (ref string, whole bool) {
	text, err := os.ReadFile(r.path)
	if err != nil { // the command may have removed it
		return "", true
	}
	if decoded, err := textfile.Text(text); err == nil { // else RefOf replaces what is no text
		text = decoded
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	last := lines[len(lines)-1]
	return idempotency.RefOf(last), utf8.RuneCountInString(last) <= idempotency.MaxRef
}

func (r resultFile) remove() { _ = os.RemoveAll(filepath.Dir(r.path)) } // else a later command does it

// classifyExit returns the outcome for retries of the request. They never run it again by
// themselves, so an error can count as a failure: unlike that of an effect, it does not claim that
// nothing was done.
func classifyExit(code int, told string, unclear wrap.CodeRanges) (effect.State, string) {
	said := wrap.DescribeExitCode(code)
	isSignalOrGitFailure := code >= shell.ExitOfSignal // git exits with 128 for all that goes wrong on the way
	switch {
	case told != "":
		return effect.Unknown, told
	case unclear.Contains(code) || code == wrap.ExitTimedOut || isSignalOrGitFailure:
		return effect.Unknown, said + ", which does not say whether it was done"
	case code == 0:
		return effect.Succeeded, said
	}
	return effect.Failed, said
}

// toStoredOutcome returns the outcome that a retry of the request gets.
func toStoredOutcome(state effect.State, code int, reason, ref string) idempotency.Outcome {
	switch state {
	case effect.Succeeded:
		return idempotency.Outcome{State: idempotency.Succeeded, Ref: ref}
	case effect.Failed:
		if ref != "" {
			reason += "; " + ref
		}
		return idempotency.Outcome{State: idempotency.FailedTerminal, Ref: idempotency.RefOf(reason), ExitCode: code}
	default:
		return idempotency.Outcome{State: idempotency.Unknown, Ref: idempotency.RefOf(reason)}
	}
}

func (o *onceRun) replayEarlierOutcome(e *client.Execution) error {
	r := e.Record
	text := fmt.Sprintf("%s: node %s has executed it at %s, and it has %s; the command was not started",
		r.Name, r.Node, timetext.Format(r.BegunAt), describeOutcome(r))
	if r.State == idempotency.Succeeded {
		o.app.Say("%s", text)
		if r.Ref != "" {
			fmt.Fprintln(o.app.Out, safetext.Visible(r.Ref))
		}
		return nil
	}
	return &cli.ExitError{Code: storedExitCode(r), Text: text + ". " + o.retryAdvice(e)}
}

// retryAdvice says how the command of a stored failure can run again.
func (o *onceRun) retryAdvice(e *client.Execution) string {
	switch {
	case e.NoRetry != "":
		return "To run it again, use another --key: " + e.NoRetry
	case o.retry:
		return "To run it again, use another --key: the sidecar or the authority is too old for --retry-failed"
	case o.flags.retry:
		return "That attempt ran while this one waited. To run it again, repeat this command"
	}
	return "To run it again, add --retry-failed"
}

func describeOutcome(r idempotency.Record) string {
	if r.State == idempotency.Succeeded {
		return "succeeded"
	}
	return "failed: " + r.Ref
}

// storedExitCode returns the exit code of the command that failed, or 1.
func storedExitCode(r idempotency.Record) int {
	code := r.ExitCode
	if code == 0 { // Data 0.1: it has the code only in the text, which an operator may have written.
		_, _ = fmt.Sscanf(r.Ref, wrap.ExitCodePrefix+"%d", &code)
	}
	return cmp.Or(code, 1)
}
