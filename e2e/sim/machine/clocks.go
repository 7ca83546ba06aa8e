package machine

import (
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/agenda"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// clocks are those of a machine. The gate reads only Boot.
type clocks struct {
	clock.Clock
	agenda  *agenda.Agenda
	percent time.Duration // that they run fast
	since   time.Duration // true time at which they had counted base
	base    time.Duration
	booted  time.Duration // count at the last boot
	slept   time.Duration
	stepped time.Duration
}

// elapsed is the time that the machine has counted since the history began.
func (c *clocks) elapsed() time.Duration {
	return c.base + (c.agenda.Now()-c.since)*(100+c.percent)/100
}

func (c *clocks) Boot() boottime.Instant {
	return boottime.Instant(time.Minute + c.elapsed() - c.booted)
}
func (c *clocks) Now() time.Time { return agenda.Date(c.elapsed() + c.stepped) }

func (c *clocks) readTime() node.Moment {
	return node.Moment{Boot: c.Boot(), Mono: c.elapsed() - c.slept, Wall: c.Now()}
}

// until returns the true time until an instant, rounded up.
func (c *clocks) until(at boottime.Instant) time.Duration {
	return at.Sub(c.Boot())*100/(100+c.percent) + time.Microsecond
}

func (c *clocks) hasPassed(at boottime.Instant) bool { return !c.Boot().Before(at) }

func (c *clocks) setDrift(percent int) {
	c.base = c.elapsed()
	c.since = c.agenda.Now()
	c.percent = time.Duration(percent)
}

func (c *clocks) reboot() { c.booted = c.elapsed() }

// alarm calls onDue at an instant of the machine's boottime.
type alarm struct {
	clocks  *clocks
	actor   *agenda.Actor
	onDue   func()
	at      boottime.Instant // zero: never
	planned time.Duration    // true time of the next check; zero: none
}

// set replaces the instant.
func (a *alarm) set(at boottime.Instant) {
	a.at = at
	if at == 0 {
		return
	}
	wait := max(a.clocks.until(at), 1)
	due := a.clocks.agenda.Now() + wait
	if a.planned != 0 && a.planned <= due+time.Microsecond {
		return
	}
	a.planned = due
	a.actor.After(wait, func() {
		if a.planned == due {
			a.fireIfDue()
		}
	})
}

func (a *alarm) fireIfDue() {
	a.planned = 0
	if a.at != 0 && a.clocks.hasPassed(a.at) {
		a.onDue()
		return
	}
	a.set(a.at)
}
