//go:build linux

package wrap

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

// OuterSocket returns the sidecar of the holds around this process. Call it before cli.App.UseSidecar.
func OuterSocket(a *cli.App) string { return a.Env(cli.SocketVariable, a.Socket) }

// ReportCancelToOuterHolds passes CancelTimes to the holds of the run around this process, and to
// those of `forgeyard acquire`. The ended processes may have had connections under them, and their
// holders have not seen the signals. It prints a failure.
func (w *Watcher) ReportCancelToOuterHolds(a *cli.App, outerSocket string) {
	if len(w.CancelTimes()) == 0 {
		return
	}
	ctx, giveUp := context.WithTimeout(context.Background(), MinOutcomeTimeout)
	defer giveUp()
	if err := w.reportCancelToOuterHolds(ctx, a, outerSocket); err != nil {
		a.Say("the sidecar does not know that processes were ended, so their remote work may overlap with the next holder: %v. Check that it has stopped", err)
	}
}

func (w *Watcher) reportCancelToOuterHolds(ctx context.Context, a *cli.App, outerSocket string) error {
	keys := listInheritedKeys(a.Process)
	acquired := UnendedLeases(a.Process)
	if len(keys) == 0 && len(acquired) == 0 {
		return nil
	}
	c, err := client.Dial(outerSocket)
	if err != nil {
		return err
	}
	defer c.Close()
	filter := &pb.StatusRequest{Leases: slices.Collect(maps.Values(acquired)), OmitHolds: len(acquired) == 0}
	holds, err := ListHolds(ctx, c, filter)
	if err != nil {
		return err
	}
	for _, id := range acquired {
		for _, h := range AcquiredHolds(holds, id) {
			keys = append(keys, h.GetHoldKey())
		}
	}
	report := c.ReportLeftBehind
	if w.WasCancelled() {
		report = c.ReportCancel
	}
	for _, key := range keys {
		err = errors.Join(err, report(ctx, key, w.CancelTimes()...))
	}
	return err
}

// listInheritedKeys returns the hold keys that a run around this process has set.
func listInheritedKeys(p cli.Process) (keys []string) {
	for i := range lease.MaxScopes {
		if key := p.Env(VariablePrefix(i)+"HOLD_KEY", ""); key != "" {
			keys = append(keys, key)
		}
	}
	return keys
}

// VariablePrefix begins the variables of a run for the scope with this index.
func VariablePrefix(i int) string {
	if i == 0 {
		return cli.OwnPrefix
	}
	return cli.OwnPrefix + strconv.Itoa(i+1) + "_"
}
