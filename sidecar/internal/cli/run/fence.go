//go:build linux

package run

import (
	"context"
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/sidecar/internal/confine"
	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

// askedMode returns Outside for a lock.
func (c fenceChoice) askedMode() control.Mode {
	switch c {
	case confined:
		return control.Confined
	case defaultFence, deviceFence:
		return control.Fenced
	case noChoice, lockOnly:
	}
	return control.Outside
}

// isConfined reports whether the command reaches only the sidecar, because of this run or of one around it.
func (c fenceChoice) isConfined() bool { return c == confined || control.IsConfined() }

// sidecarQuestionTimeout is short, because a sidecar that does not respond must not delay the end of a run.
const sidecarQuestionTimeout = time.Second

func checkSocketsArrive(socket string) error {
	ctx, cancel := context.WithTimeout(context.Background(), sidecarQuestionTimeout)
	defer cancel()
	return confine.CheckSocketsArrive(ctx, socket)
}

func (c fenceChoice) describeError(err error) string {
	const lockAlone = "To run with a lock alone, which stops no stale write, add --lock-only"
	switch c {
	case defaultFence:
		return fmt.Sprintf("a run that deploys needs its fence: %v. %s", err, lockAlone)
	case deviceFence:
		return fmt.Sprintf("a run on a device that other nodes can get needs its fence: %v. "+
			"If the device is attached to this machine, list only this node in its `nodes`. %s", err, lockAlone)
	case noChoice, lockOnly, confined:
	}
	return "--confine: " + err.Error()
}

// reportConfinement tells the sidecar whether this node can fence a job, so that operators see it.
func reportConfinement(socket string, choice fenceChoice, failure error) {
	var report jobnet.ConfinementReport
	if failure != nil {
		report.Error = choice.describeError(failure)
	}
	ctx, cancel := context.WithTimeout(context.Background(), sidecarQuestionTimeout)
	defer cancel()
	_ = jobnet.ReportConfinement(ctx, socket, report) // the job's log has the failure
}
