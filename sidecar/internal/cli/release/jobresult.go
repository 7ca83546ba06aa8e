//go:build linux

package release

import (
	"strconv"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

// resultVariable is a variable and not a flag, so that a script also works with an older command.
const resultVariable = cli.OwnPrefix + "JOB_RESULT"

// readJobResult returns the result that the environment names. An invalid value must not prevent the
// release, so it only gets a warning.
func readJobResult(a *cli.App) lease.JobResult {
	text := a.Env(resultVariable, "")
	status := lease.JobStatus(text)
	if status == "" || status.IsKnown() {
		return lease.JobResult{Status: status}
	}
	code, err := strconv.ParseUint(text, 10, 8)
	switch {
	case err != nil:
		a.Say("%s %q: must be succeeded, failed or an exit code from 0 to 255; the result stays unknown", resultVariable, text)
		return lease.JobResult{}
	case code == 0:
		return lease.JobResult{Status: lease.JobSucceeded}
	}
	return lease.JobResult{Status: lease.JobFailed, ExitCode: int(code)}
}
