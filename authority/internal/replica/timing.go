package replica

import (
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
)

// Timing holds the figures of DESIGN 4 that are the authority's.
type Timing struct {
	MaxTTL     time.Duration `config:"max_ttl"`     // maximum `session.ttl` of any sidecar
	LockDelay  time.Duration `config:"lock_delay"`  // minimum time from the expiry of a session to the next grant of its scopes
	Interval   time.Duration `config:"interval"`    // an expiry pause begins after this long without a commit
	Sweep      time.Duration `config:"sweep"`       // interval of background work, below `timing.interval`
	SweepGrace time.Duration `config:"sweep_grace"` // delay before the sweeper records an expiry that no request has noticed
	Aging      time.Duration `config:"aging"`       // waiting time that one step of priority is worth in a queue
}

// DefaultTiming returns the defaults of DESIGN 4.
func DefaultTiming() Timing {
	b := lease.DefaultBudget()
	return Timing{
		MaxTTL:     time.Minute,
		LockDelay:  b.LockDelay,
		Interval:   b.Interval,
		Sweep:      time.Second,
		SweepGrace: b.TTL,
		Aging:      time.Minute,
	}
}

// Live is how long a replica counts as live after its last commit.
func (t Timing) Live() time.Duration { return 10 * t.Sweep }

// Retention says how long rows are kept.
type Retention struct {
	Commands time.Duration `config:"commands"` // retention of the responses that retries get, at least 1h
	Ended    time.Duration `config:"ended"`    // retention of ended leases, requests, reservations and sessions, of effects, and of expired join tokens. At least `retention.commands`
	Audit    time.Duration `config:"audit"`    // retention of the audit log, at least `retention.ended`, the same on all replicas
}

// DefaultRetention returns the defaults.
func DefaultRetention() Retention {
	return Retention{Commands: 24 * time.Hour, Ended: 30 * 24 * time.Hour, Audit: 400 * 24 * time.Hour}
}
