//go:build linux

package run

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/stoprule"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
)

// checkOutputTimeout bounds the wait for the end of a check's output, which a process outside the run may hold open.
const checkOutputTimeout = 10 * time.Second

// runCheckCommand runs the check with the evidence on its standard input. It returns its output if it has
// succeeded under the lease, and nobody has asked the run to stop.
func (r *checkRun) runCheckCommand(ctx context.Context, at *sidecarConn, hold *client.Hold, evidence *pb.Evidence, signals <-chan os.Signal) (*checkOutput, commandEnd, error) {
	var end commandEnd
	stop := make(chan os.Signal, 1)
	for _, s := range stoprule.ListCancels() {
		if !signal.Ignored(s) { // as under nohup: the commands of this run must ignore it too
			signal.Notify(stop, s)
		}
	}
	defer signal.Stop(stop)
	parts, err := collectGrantedScopes(r.app, r.secrets, r.request, hold)
	if err != nil {
		return nil, end, err
	}
	output := newCheckOutput(evidence)
	files, closeFiles, err := openCheckFiles(evidence, io.MultiWriter(output, ignoreWriteErrors{r.app.Err}))
	if err != nil {
		return nil, end, err
	}
	runner := &commandRunner{
		invocation: r.invocation,
		hold:       hold,
		parts:      parts,
		at:         at,
		signals:    signals,
		report:     &reporter{invocation: r.invocation}, // a check has no status file
		grace:      &wrap.GraceWait{Say: r.app.Say, Delayed: "the check"},
		network:    r.network,
	}
	group, err := runner.startCommand(func(s *supervise.Spec) { s.Files = files })
	if err == nil {
		end = runner.watchCommand(group)
		err = end.Verdict
	}
	if refusal := r.network.checkStarted(); refusal != nil {
		err = &checkError{scope: hold.Scope(), why: r.network.choice.describeError(refusal)}
	}
	closeFiles()
	isKillUnrecorded := err == nil && end.countsAsKill(end.Code) && !runner.recordUnknownOutcome(ctx, wrap.DescribeExitCode(end.Code))
	end.skipsRelease = end.WasKilled || isKillUnrecorded
	result := judgeCommand(end)
	hiddenFailure := end.describeHiddenFailure()
	switch {
	case takePendingSignal(stop):
		return nil, end, errInterrupted
	case err != nil:
		return nil, end, err
	case hiddenFailure != "":
		return nil, end, &checkError{scope: hold.Scope(), why: hiddenFailure}
	case result.Status == lease.JobFailed:
		return nil, end, &checkError{scope: hold.Scope(), why: "the check ended with " + wrap.DescribeExitCode(result.ExitCode)}
	case result.Status != lease.JobSucceeded: // as after Ctrl-C, which does not reach this process
		return nil, end, errInterrupted
	}
	return output, end, nil
}

// openCheckFiles returns standard input, output and error of a check. closeFiles waits until its output is in to.
func openCheckFiles(evidence *pb.Evidence, to io.Writer) (files []*os.File, closeFiles func(), err error) {
	text, err := protojson.MarshalOptions{UseProtoNames: true, EmitUnpopulated: true}.Marshal(evidence)
	if err != nil {
		return nil, nil, fmt.Errorf("encode evidence: %w", err)
	}
	stdin, feed, err := os.Pipe()
	if err != nil {
		return nil, nil, fmt.Errorf("open standard input: %w", err)
	}
	go func() {
		_, _ = feed.Write(append(text, '\n')) // the check need not read it
		feed.Close()
	}()
	drain, stdout, err := os.Pipe()
	if err != nil {
		stdin.Close()
		return nil, nil, fmt.Errorf("open standard output: %w", err)
	}
	copied := make(chan struct{})
	go func() {
		defer close(copied)
		_, _ = io.Copy(to, drain) // it fails only at the timeout
	}()
	return []*os.File{stdin, stdout, stdout}, func() {
		stdin.Close()
		stdout.Close()
		ctx, cancel := context.WithTimeout(context.Background(), checkOutputTimeout)
		defer cancel()
		context.AfterFunc(ctx, func() { drain.Close() })
		<-copied
	}, nil
}

// ignoreWriteErrors keeps a closed log from ending the check.
type ignoreWriteErrors struct{ to io.Writer }

func (w ignoreWriteErrors) Write(p []byte) (int, error) {
	_, _ = w.to.Write(p)
	return len(p), nil
}

// maxCheckOutput is how much of the end of a check's output, and of each line, is kept.
const maxCheckOutput = 1 << 20

// checkOutput finds the lines "succeeded ID" and "failed ID" in the output of a check, and keeps its end.
type checkOutput struct {
	evidence  *pb.Evidence
	text      []byte
	line      []byte                   // the last one, until it is complete
	reports   map[string]*effectReport // by id, for each effect of the evidence
	ambiguous string                   // the first line that begins with "succeeded" and names no such effect
}

// effectReport is what a check has printed about one effect.
type effectReport struct {
	succeeded bool
	failed    bool
	ambiguous string // a line that has other text before "succeeded ID"
}

func newCheckOutput(evidence *pb.Evidence) *checkOutput {
	o := &checkOutput{evidence: evidence, reports: map[string]*effectReport{}}
	for _, reported := range evidence.GetEffects() {
		o.reports[reported.GetEffect().GetId()] = &effectReport{}
	}
	return o
}

func (o *checkOutput) Write(p []byte) (int, error) {
	o.text = appendToTail(o.text, p)
	for part := range bytes.Lines(p) {
		o.line = appendToTail(o.line, part)
		if bytes.HasSuffix(part, []byte("\n")) {
			o.parseLine()
		}
	}
	return len(p), nil
}

func appendToTail(tail, p []byte) []byte {
	tail = append(tail, p...)
	if len(tail) > 2*maxCheckOutput {
		return bytes.Clone(tail[len(tail)-maxCheckOutput:])
	}
	return tail
}

func (o *checkOutput) parseLine() {
	line := strings.TrimSpace(string(o.line))
	o.line = o.line[:0]
	if report, at := o.parseKeyword(line, effect.Failed); report != nil && at == 0 {
		report.failed = true
	}
	switch report, at := o.parseKeyword(line, effect.Succeeded); {
	case report != nil && at == 0:
		report.succeeded = true
	case report != nil:
		report.ambiguous = line
	case line == string(effect.Succeeded) || strings.HasPrefix(line, string(effect.Succeeded)+" "):
		o.ambiguous = cmp.Or(o.ambiguous, line)
	}
}

// parseKeyword reads a line that ends with "OUTCOME ID". It returns the report of that effect, or nil, and the
// position of OUTCOME.
func (o *checkOutput) parseKeyword(line string, outcome effect.State) (report *effectReport, at int) {
	at = strings.LastIndex(line, string(outcome))
	if at < 0 {
		return nil, at
	}
	return o.reports[strings.TrimSpace(line[at+len(outcome):])], at
}

// decideOutcomes returns what the check has printed for each effect without an outcome. One that it has not
// named stays unknown. It fails if an ambiguous line may have reported a success, whose ordinal would be lost.
func (o *checkOutput) decideOutcomes() (found []lease.Resolution, err error) {
	o.parseLine()
	for _, reported := range o.evidence.GetEffects() {
		e := reported.GetEffect()
		report := o.reports[e.GetId()]
		switch ambiguous := cmp.Or(report.ambiguous, o.ambiguous); {
		case !(lease.Evidence{Effect: effect.Effect{State: effect.State(e.GetState())}}).Unresolved():
		case report.succeeded && report.failed:
			return nil, fmt.Errorf("the check printed both `succeeded %[1]s` and `failed %[1]s`: print only one of them", e.GetId())
		case report.succeeded:
			found = append(found, lease.Resolution{Effect: e.GetId(), Outcome: effect.Succeeded, Seen: "the check of the next job has found it"})
		case report.failed:
			found = append(found, lease.Resolution{Effect: e.GetId(), Outcome: effect.Failed, Seen: "the check of the next job has found that it did not happen"})
		case ambiguous != "":
			return nil, fmt.Errorf("the check printed the ambiguous line %.100q: remove it, or print `succeeded %s` on a line of its own if that effect has succeeded", ambiguous, e.GetId())
		default:
			found = append(found, lease.Resolution{Effect: e.GetId(), Outcome: effect.Unknown, Seen: "the check of the next job has passed, and has not named it"})
		}
	}
	return found, nil
}

// formatAuditReason returns the end of the output for the audit log, without the hold key.
func (o *checkOutput) formatAuditReason(holdKey string) string {
	const prefix, cut = "the check has passed: ", "..."
	text := safetext.Lines(strings.ReplaceAll(strings.TrimSpace(string(o.text)), holdKey, "***"))
	if text == "" {
		return prefix + "it printed nothing"
	}
	if room := lease.MaxReason - len(prefix); len(text) > room {
		text = cut + strings.ToValidUTF8(text[len(text)-room+len(cut):], "")
	}
	return prefix + text
}
