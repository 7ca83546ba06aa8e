package replica

import (
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
)

// Timing holds the figures of DESIGN 4 that are the authority's.
type Timing struct {
	MaxTTL     time.Duration `config:"max_ttl"`    // of any session
	LockDelay  time.Duration `config:"lock_delay"` // after an expiry, for sessions as such
	Interval   time.Duration `config:"interval"`   // without a commit for longer, an expiry pause begins
	Sweep      time.Duration `config:"sweep"`
	SweepGrace time.Duration `config:"sweep_grace"` // before the sweeper stores an expiry that no request has met
	Aging      time.Duration `config:"aging"`       // how much earlier a step of priority counts in the queues
}

// DefaultTiming returns the defaults of DESIGN 4.
func DefaultTiming() Timing {
	b := lease.DefaultBudget()
	return Timing{
		MaxTTL: time.Minute, LockDelay: b.LockDelay, Interval: b.Interval,
		Sweep: time.Second, SweepGrace: b.TTL, Aging: time.Minute,
	}
}

// Live is how long a replica counts as live after its last commit.
func (t Timing) Live() time.Duration { return 10 * t.Sweep }

// Retention says how long rows are kept.
type Retention struct {
	Commands time.Duration `config:"commands"`
	Ended    time.Duration `config:"ended"`
	Audit    time.Duration `config:"audit"`
}

// DefaultRetention returns the defaults.
func DefaultRetention() Retention {
	return Retention{Commands: 24 * time.Hour, Ended: 30 * 24 * time.Hour, Audit: 400 * 24 * time.Hour}
}
