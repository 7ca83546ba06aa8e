package model

import (
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/node"
)

var origin = time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)

// clocks are those of one machine. Nothing that runs here sets a timer.
type clocks struct {
	clock.Clock
	uptime time.Duration
	offset time.Duration // of the wall clock
}

// Now implements clock.Clock.
func (c *clocks) Now() time.Time { return origin.Add(c.uptime + c.offset) }

// Boot implements clock.Clock. It is never zero, which means never.
func (c *clocks) Boot() boottime.Instant { return boottime.Instant(time.Hour + c.uptime) }

// Mono implements clock.Clock.
func (c *clocks) Mono() time.Duration { return c.uptime }

func (c *clocks) readTime() node.Moment {
	return node.Moment{Boot: c.Boot(), Mono: c.Mono(), Wall: c.Now()}
}

func (c *clocks) reboot() { c.uptime, c.offset = 0, c.offset+c.uptime }
