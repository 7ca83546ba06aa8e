package doctor

import (
	"time"

	"github.com/forgeyard/concurrency/authority/store"
)

// usualFailover is Patroni's default ttl of 30 s, and time for the promotion and the next heartbeat.
const usualFailover = 45 * time.Second

// FailoverSettings are the settings of a replica that decide what a failover of Postgres costs.
type FailoverSettings struct {
	Lossless      bool // store.failover: lossless
	RestoreMarker bool // store.memory_path is set
}

// checkFailover judges only a Postgres with a sign that it can fail over.
func checkFailover(f *facts) verdict {
	d := f.database
	v := verdict{public: true, summary: "The store has no standby that streams, and store.failover is not set."}
	if d.Standbys == 0 && !f.failover.Lossless {
		return v
	}
	if v.err = f.recordsErr; v.err != nil {
		return v
	}
	v.summary = "Compared the settings with a failover of " + formatDuration(usualFailover) + "."
	if f.failover.Lossless && !d.Managed && !waitsForStandby(d) {
		v.addFinding(Critical, "store.failover is lossless, but commits wait for no standby. A failover can then give a scope two holders.").
			setAdvice("Make replication synchronous, with synchronous_mode_strict under Patroni, or remove store.failover.",
				psqlCommand("SHOW synchronous_standby_names")+` -c "SHOW synchronous_commit"`)
	}
	if longest := (f.rules.MaxTTL + f.rules.LockDelay) / 5 * 4; !f.failover.Lossless && longest < usualFailover {
		v.addFinding(Warning, "With a timing.max_ttl of %s, a failover that takes more than %s counts as a data loss.", formatDuration(f.rules.MaxTTL), formatDuration(longest)).
			setAdvice("Raise timing.max_ttl to 1m, then restart the replica.", restartCommand)
	}
	if !f.failover.RestoreMarker {
		v.addFinding(Warning, "store.memory_path is not set, so a restart of all replicas stops grants for %s or more.", formatDuration(f.rules.MaxTTL+f.rules.LockDelay)).
			setAdvice("Set it to a file that outlives the process, then restart the replica.", restartCommand)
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

func waitsForStandby(d store.Database) bool {
	commit := d.Settings["synchronous_commit"]
	return d.Settings["synchronous_standby_names"] != "" && commit != "local" && commit != "off"
}
