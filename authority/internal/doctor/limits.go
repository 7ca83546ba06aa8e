package doctor

import (
	"cmp"
	"time"
)

// Limits are the part "doctor" of the configuration: from when on something is a finding.
type Limits struct {
	LongWait          time.Duration `config:"long_wait"`          // warn when a request has waited, or a handover has lasted, this long
	QueueWindow       time.Duration `config:"queue_window"`       // warn when a queue has grown for this long
	UnusedReservation time.Duration `config:"unused_reservation"` // warn when a reservation is unused this long after its start
	Certificate       time.Duration `config:"certificate"`        // warn when a certificate expires within this time
	SlowStore         time.Duration `config:"slow_store"`         // warn when a statement on one row takes longer
	LongTransaction   time.Duration `config:"long_transaction"`   // warn when another client of the database has a transaction open this long
	Ignore            []string      `config:"ignore"`             // ids of the checks to disable
}

// DefaultLimits returns the defaults.
func DefaultLimits() Limits {
	return Limits{
		LongWait: 15 * time.Minute, QueueWindow: 5 * time.Minute, UnusedReservation: time.Hour,
		Certificate: 30 * 24 * time.Hour, SlowStore: 500 * time.Millisecond, LongTransaction: 10 * time.Minute,
	}
}

// WithDefaults returns l with the default for each limit that is zero.
func (l Limits) WithDefaults() Limits {
	d := DefaultLimits()
	l.LongWait, l.QueueWindow = cmp.Or(l.LongWait, d.LongWait), cmp.Or(l.QueueWindow, d.QueueWindow)
	l.UnusedReservation, l.Certificate = cmp.Or(l.UnusedReservation, d.UnusedReservation), cmp.Or(l.Certificate, d.Certificate)
	l.SlowStore, l.LongTransaction = cmp.Or(l.SlowStore, d.SlowStore), cmp.Or(l.LongTransaction, d.LongTransaction)
	return l
}

// The work of one run is bounded by these. docs/internals/details/limits.md lists them.
const (
	maxRows            = 100_000 // of each kind that has not ended; beyond: the checks are Unknown
	epochsPerRun       = 5_000   // scopes
	nodesPerRun        = 64      // that are asked for their holds, and as many that had a finding before
	maxRegressedEpochs = 1_000   // regressed epochs that are kept between runs

	callTimeout = 3 * time.Second // of a small call of the store; each call has two attempts
	readTimeout = 6 * time.Second // of one that reads many rows
	echoTimeout = 2 * time.Second

	// The survey gets more than readTimeout for each record that the last one has read.
	timeoutPerRecord = 100 * time.Microsecond
	maxSurveyTimeout = 18 * time.Second

	// pausePerRecord keeps the runs at a few percent of one core, however much is held.
	pausePerRecord = 500 * time.Microsecond

	reuseFor     = 3 * time.Second  // Fresh starts no run for so long after the last one
	freshTimeout = 45 * time.Second // of Fresh
	outdatedFrom = time.Minute      // a result is outdated when the next one is so late
)
