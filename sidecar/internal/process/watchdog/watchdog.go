package watchdog

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
)

type Config struct {
	Clock clock.Clock
	Log   *zap.Logger
	// Grace is the time between a deadline and the kill, in which this process can still cut
	// its connections itself. A renewed deadline is noticed within a quarter of it.
	Grace time.Duration
}

// Watchdog kills this process when a watched deadline passes. At most one may run in a process. A
// nil Watchdog watches nothing.
type Watchdog struct {
	cfg   Config
	timer killTimer

	mu      sync.Mutex
	watched map[any]*watchedDeadline
	armed   boottime.Instant // the deadline that the timer is for; 0: none
}

// Deadline returns the current deadline, or 0 if there is none any more. It is called
// repeatedly.
type Deadline func() boottime.Instant

// watchedDeadline is a deadline with the number of its users.
type watchedDeadline struct {
	until Deadline
	users int
}

// New returns a Watchdog without deadlines.
func New(cfg Config) (*Watchdog, error) {
	t, err := newKillTimer()
	return &Watchdog{cfg: cfg, timer: t, watched: map[any]*watchedDeadline{}}, err
}

// Watch arms a kernel timer that kills this process a grace period after until(). Callers
// that share a deadline pass the same name. The timer is set when Watch returns. Call stop to
// remove the deadline.
func (s *Watchdog) Watch(name any, until Deadline) (stop func()) {
	if s == nil {
		return func() {}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.watched[name]
	if w == nil {
		w = &watchedDeadline{until: until}
		s.watched[name] = w
		defer s.armLocked()
	}
	w.users++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		w.users--
		if w.users == 0 {
			delete(s.watched, name)
			s.armLocked()
		}
	}
}

// FirstDeadline returns the deadline for which the timer is set, or 0.
func (s *Watchdog) FirstDeadline() boottime.Instant {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.armed
}

// armLocked sets the timer for the first deadline.
func (s *Watchdog) armLocked() {
	var first boottime.Instant
	for _, w := range s.watched {
		if at := w.until(); at != 0 && (first == 0 || at.Before(first)) {
			first = at
		}
	}
	if first == s.armed {
		return
	}
	var in time.Duration
	if first != 0 { // the machine may have slept past the deadline: the grace begins when it wakes up
		in = max(first.Sub(s.cfg.Clock.Boot()), 0) + s.cfg.Grace
	}
	if err := s.timer.armIn(in); err != nil {
		s.cfg.Log.Error("cannot set the kernel timer: if this process is paused, its requests may outlive their lease", zap.Error(err))
		return
	}
	s.armed = first
}

// Run updates the timer when deadlines are renewed. It blocks until ctx ends.
func (s *Watchdog) Run(ctx context.Context) {
	interval := s.cfg.Grace / 4
	timer := s.cfg.Clock.NewTimer(interval)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C():
		}
		s.mu.Lock()
		s.armLocked()
		s.mu.Unlock()
		timer.Reset(interval)
	}
}
