package clock

import (
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
)

// Clock reads time. Implementations are safe for concurrent use.
type Clock interface {
	// Now is the wall clock: for users, and for the embedded store.
	Now() time.Time
	// Boot is CLOCK_BOOTTIME. It allocates nothing.
	Boot() boottime.Instant
	// Mono is CLOCK_MONOTONIC; the machine slept when Boot ran ahead of it.
	Mono() time.Duration
	// NewTimer fires once after d of monotonic time.
	NewTimer(d time.Duration) Timer
}

// Timer is a time.Timer behind an interface.
type Timer interface {
	C() <-chan time.Time
	Reset(d time.Duration)
	Stop()
}

// System returns the clocks of this machine.
func System() Clock { return system{} }

type system struct{}

func (system) Now() time.Time { return time.Now() }

func (system) NewTimer(d time.Duration) Timer { return systemTimer{time.NewTimer(d)} }

type systemTimer struct{ t *time.Timer }

func (t systemTimer) C() <-chan time.Time   { return t.t.C }
func (t systemTimer) Reset(d time.Duration) { t.t.Reset(d) }
func (t systemTimer) Stop()                 { t.t.Stop() }
