//go:build linux

package wrap

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
)

// MinOutcomeTimeout is the shortest time for which the command tries to record an outcome, also
// after the hold has ended.
const MinOutcomeTimeout = 5 * time.Second

// OutcomeTimeout is how long a command waits for an unavailable sidecar.
const OutcomeTimeout = time.Minute

// DescribeUnreachable says why the sidecar at this socket, or the authority behind it, gave
// no response.
func DescribeUnreachable(socket string, err error) string {
	if all, ok := errors.AsType[*triedError](err); ok {
		return DescribeUnreachable(socket, all.error) + all.tried
	}
	if !errors.Is(err, client.ErrUnreachable) {
		return err.Error()
	}
	if why := cli.NoSidecar(socket); why != "" {
		return why
	}
	var answered interface{ GRPCStatus() *status.Status }
	if errors.As(err, &answered) {
		return fmt.Sprintf("the sidecar or the authority did not respond (%s); check `forgeyard sidecar status`", answered.GRPCStatus().Message())
	}
	return strings.TrimPrefix(err.Error(), client.ErrUnreachable.Error()+": ")
}

// describeRetryCause is DescribeUnreachable for a job that still waits. It does not advise starting a
// sidecar, because one that is starting cannot be told from none.
func describeRetryCause(socket string, err error) string {
	if cli.NoSidecar(socket) != "" && cli.MayServeLater(socket) {
		return fmt.Sprintf("no sidecar responds at %s (--socket or FORGEYARD_SOCKET names it); it may still be starting", socket)
	}
	return DescribeUnreachable(socket, err)
}

// MaxSilence is the time between two lines of something that waits. CI systems end jobs
// that print nothing for ten minutes, some after five.
const MaxSilence = 3 * time.Minute
