//go:build linux

package run

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
)

// checkOutputTimeout bounds the wait for the end of a check's output, which a process outside the run may hold open.
const checkOutputTimeout = 10 * time.Second

// runCheckCommand runs the check with the evidence on its standard input. It returns its output if it has
// exited with 0 under the lease, and nobody has asked the run to stop.
func (r *scopeRun) runCheckCommand(ctx context.Context, at *sidecarConn, hold *client.Hold, evidence *pb.Evidence, signals <-chan os.Signal) (*checkOutput, error) {
	stop := make(chan os.Signal, 1)
	for _, s := range []os.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM} {
		if !signal.Ignored(s) { // as under nohup: the commands of this run must ignore it too
			signal.Notify(stop, s)
		}
	}
	defer signal.Stop(stop)
	parts, err := r.collectGrantedScopes(hold)
	if err != nil {
		return nil, err
	}
	output := newCheckOutput(evidence)
	files, closeFiles, err := openCheckFiles(evidence, io.MultiWriter(output, ignoreWriteErrors{r.app.Err}))
	if err != nil {
		return nil, err
	}
	group, err := r.startCommand(hold, parts, at, signals, func(s *supervise.Spec) { s.Files = files })
	if err == nil {
		err = r.watchCommand(group, hold, signals, at.events)
	}
	closeFiles()
	if err == nil && isKilledExitCode(group.Code()) && !r.recordUnknownOutcome(ctx, at.Client, parts, group.Code()) {
		r.killed = true
	}
	switch {
	case takePendingSignal(stop):
		return nil, errInterrupted
	case err != nil:
		return nil, err
	case group.Code() != 0:
		return nil, &checkError{scope: hold.Scope(), why: "the check ended with " + wrap.DescribeExitCode(group.Code())}
	}
	return output, nil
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

// Write implements io.Writer.
func (w ignoreWriteErrors) Write(p []byte) (int, error) {
	_, _ = w.to.Write(p)
	return len(p), nil
}
