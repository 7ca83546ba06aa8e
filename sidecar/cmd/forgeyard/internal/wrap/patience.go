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

// LeastPatience is the shortest time for which the command tries to record an outcome, also
// after the hold has ended.
const LeastPatience = 5 * time.Second

// PatienceOfOutcome is how long a sidecar that is away is waited for.
const PatienceOfOutcome = time.Minute

// Unanswered says why the sidecar at this socket, or the authority behind it, gave
// no answer.
func Unanswered(socket string, err error) string {
	if !errors.Is(err, client.ErrUnreachable) {
		return err.Error()
	}
	if why := cli.NoSidecar(socket); why != "" {
		return why
	}
	var answered interface{ GRPCStatus() *status.Status }
	if errors.As(err, &answered) {
		return fmt.Sprintf("the sidecar or the authority did not answer (%s); check `forgeyard sidecar status`", answered.GRPCStatus().Message())
	}
	return strings.TrimPrefix(err.Error(), client.ErrUnreachable.Error()+": ")
}

// LongestSilence is the time between two lines of something that waits. CI systems end jobs
// that print nothing for ten minutes, some after five.
const LongestSilence = 3 * time.Minute
