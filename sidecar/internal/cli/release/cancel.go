//go:build linux

package release

import (
	"os"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
)

// cancelVariable says when the job was cancelled. It is no flag, because the action and the component
// also run with older commands, which would release nothing then.
const cancelVariable = cli.OwnPrefix + "CANCELLED_AT"

// readCancelTimes returns none if the job was not cancelled. A wrong value must not prevent the release.
func readCancelTimes(a *cli.App) []*timestamppb.Timestamp {
	value, at := a.Env(cancelVariable, ""), time.Now()
	path, isFile := strings.CutPrefix(value, "@")
	switch {
	case value == "":
		return nil
	case isFile:
		if info, err := os.Stat(path); err == nil {
			at = info.ModTime()
		} else {
			a.Say("%s: %v. It counts as now", cancelVariable, err)
		}
	case value != "now":
		a.Say("%s %q: must be now or @FILE. It counts as now", cancelVariable, value)
	}
	var times []*timestamppb.Timestamp
	for _, signalled := range wrap.ListAbortTimes(at, wrap.FindAbortTime(a.Process)) {
		times = append(times, timestamppb.New(signalled))
	}
	return times
}
