package doctor

import (
	"context"
	"time"
)

// reportsTimeout is how long after the pause of a data loss a node that runs has reported.
const reportsTimeout = 30 * time.Second

// readAwaitedNodes reads nothing unless a data loss waits for reports that are overdue.
func (d *Doctor) readAwaitedNodes(ctx context.Context, f *facts) {
	loss := f.rules.DataLoss
	if !loss.IsOpen() || f.history.MayLackLeases || f.Now.Sub(loss.At).Abs() < f.history.Longest+reportsTimeout {
		return
	}
	f.awaitedErr = callWithOneRetry(ctx, readTimeout, func(ctx context.Context) (err error) {
		f.awaited, err = d.cfg.Core.AwaitedNodes(ctx, loss)
		return err
	})
}

// addAwaitedNodeFindings names these nodes even if no scope is closed, because the next new one will be.
func addAwaitedNodeFindings(f *facts, v *verdict) {
	v.err = f.awaitedErr
	if f.rules.DataLoss.IsManual() {
		v.addFinding(Warning, "The store and its restore marker were lost. Each scope whose policy is not free waits for an operator, also a new one.").
			setAdvice("Reopen the scopes that you need. When you have checked the others, end the recovery.", cliPrefix+`reopen --end-recovery --seen "what you checked"`)
	}
	for _, w := range f.awaited {
		found := v.addFinding(Warning, "Node %s has not reported since the database lost data. The scopes of %s wait for it, also new ones, unless their policy is free.",
			w.Node, w.Tenants[0]).withNode(w.Session)
		remove := cliPrefix + "nodes remove " + w.Node + " --tenant " + w.Tenants[0] + ` --reason "gone, and its jobs left nothing"`
		switch {
		case w.Revoked:
			found.setAdvice("It is revoked, so it cannot report. Check what its jobs did, and excuse it for all scopes. Its certificate stays refused.", remove)
		case f.rules.Alive(w.Session):
			found.setAdvice("Read the log of its sidecar. One of release 0.1 cannot report, so upgrade it.", "journalctl -u forgeyard-sidecar")
		default:
			found.setAdvice("Start its sidecar. If the node is gone for good, check what its jobs did, and excuse it for all scopes.", remove)
		}
	}
}
