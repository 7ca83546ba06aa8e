package doctor

import (
	"context"
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// dataLossShown is how long the doctor names what a data loss may have lost.
const dataLossShown = 24 * time.Hour

// checkDataLoss cannot say what is missing: the only record of that is gone.
func checkDataLoss(f *facts) verdict {
	v := verdict{public: true, summary: "The database has lost no data within a day."}
	if loss := f.rules.DataLoss; loss != nil && f.Now.Sub(loss.At).Abs() < dataLossShown {
		const lost = "The database lost data at %s. Possibly lost: revocations, uses of join tokens, freezes, drains, blocks, quarantines and ordinals that only a replica knew " +
			"which has not come back with its files. Reservations and new join tokens from after the copy are lost."
		v.addFinding(Warning, lost, timetext.Format(loss.At.UTC())).
			setAdvice("Compare what the replicas have restored with what operators decided, and repeat what is missing.", cliPrefix+"audit --action "+auditaction.RestrictionRestored)
	}
	if err := f.restrictions.MarkerErr; err != nil {
		v.addFinding(Warning, "Replica %s cannot write its file of restrictions. After its restart, a data loss may lose revocations and freezes.", f.peers[0].Name).withCause(err).
			setAdvice("Make the directory of store.memory_path writable, and restart the replica.", restartCommand)
	}
	return v
}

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
		v.addFinding(Warning, "The database was restored, and the recovery has not been ended. Each scope whose policy is not free waits for an operator, also an idle or new one.").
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

// usualFailover is Patroni's default ttl of 30 s, and time for the promotion and the next heartbeat.
const usualFailover = 45 * time.Second

// FailoverSettings are the settings of a replica that decide what a failover of Postgres costs.
type FailoverSettings struct {
	Lossless bool // store.failover: lossless
}

// checkFailover judges only a Postgres with a sign that it can fail over.
func checkFailover(f *facts) verdict {
	d := f.database
	v := verdict{public: true, summary: describeFailover(f)}
	if !canFailOver(f) {
		return v
	}
	if f.recordsErr != nil {
		return verdict{err: f.recordsErr}
	}
	if f.failover.Lossless && !d.Managed && !waitsForStandby(d) {
		v.addFinding(Critical, "store.failover is lossless, but commits wait for no standby. A failover can then give a scope two holders.").
			setAdvice("Make replication synchronous, with synchronous_mode_strict under Patroni, or remove store.failover.",
				psqlCommand("SHOW synchronous_standby_names")+` -c "SHOW synchronous_commit"`)
	}
	if longest := maxRecoverable(f); !f.failover.Lossless && longest < usualFailover {
		v.addFinding(Warning, "With a timing.max_ttl of %s, a failover that takes more than %s counts as a data loss.", formatDuration(f.rules.MaxTTL), formatDuration(longest)).
			setAdvice("Raise timing.max_ttl to 1m, then restart the replica.", restartCommand)
	}
	impatient := 0
	for _, s := range f.Sessions {
		if f.rules.Alive(s) && s.TTL+s.Grace < usualFailover {
			impatient++
		}
	}
	if impatient > 0 {
		v.addFinding(Warning, "On %s, session.ttl and session.grace add up to less than %s, so a usual failover ends their jobs.", formatCount(impatient, "node"), formatDuration(usualFailover)).
			setAdvice("Set session.grace to 2m in the configuration of each sidecar, then restart it.", "systemctl restart forgeyard-sidecar")
	}
	return v
}

func canFailOver(f *facts) bool { return f.database.Standbys > 0 || f.failover.Lossless }

// maxRecoverable is the longest failover that is no data loss, without store.failover.
func maxRecoverable(f *facts) time.Duration { return (f.rules.MaxTTL + f.rules.LockDelay) / 5 * 4 }

// describeFailover says which jobs outlast which outage. A pooler's settings cannot be read without its
// admin console, so it gets a note and no finding.
func describeFailover(f *facts) string {
	text := "The store has no standby that streams, and store.failover is not set."
	if canFailOver(f) {
		text = describeOutlastedOutage(f)
	}
	if f.database.Pooled {
		text += " Postgres is behind a pooler: in PgBouncer set server_login_retry = 1, or an outage can last 15s longer."
	}
	return text
}

func describeOutlastedOutage(f *facts) string {
	deadline := lease.DefaultBudget().HardDeadline()
	longest := deadline + lease.DefaultGrace
	if !f.failover.Lossless {
		longest = min(longest, maxRecoverable(f))
	}
	return fmt.Sprintf("With sidecars as installed, run, acquire, leaders and holds that ask for the grace outlast a failover of %s. "+
		"Other holds, and connections under the policy free, end after %s, unless session.ttl is longer.", longest.Round(time.Second), deadline)
}

func waitsForStandby(d store.Database) bool {
	commit := d.Settings["synchronous_commit"]
	return d.Settings["synchronous_standby_names"] != "" && commit != "local" && commit != "off"
}
