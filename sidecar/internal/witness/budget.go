package witness

import (
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
)

const (
	// readingShare lets readings take one part in so many of the time.
	readingShare = 10
	// Readings may be ahead of their share by burst, and still be made for each check. From there up to overdraft,
	// each is reused for reuseTime. Beyond that the clock is too slow to be read even so often.
	burst     = 10 * time.Millisecond
	overdraft = 200 * time.Millisecond
	reuseTime = 10 * time.Millisecond
	// highestCost limits the debt from one reading, during which this process may have been stopped.
	highestCost = time.Second
	// A check waits longestWait for a reading, less the debt. So the waits of one write do not add up.
	longestWait  = 30 * time.Millisecond
	shortestWait = time.Millisecond
)

// budget decides how often the hardware clock is read. Each reading leaves the guest many times, and costs the
// hypervisor's time.
type budget struct {
	// paidAt is when the readings so far will be within their share.
	paidAt    boottime.Instant
	lastBegan boottime.Instant
}

// debt returns how much more time the readings have taken than their share.
func (b *budget) debt(now boottime.Instant) time.Duration {
	return max(b.paidAt.Sub(now), 0) / readingShare
}

func (b *budget) allowsReading(now boottime.Instant) bool {
	debt := b.debt(now)
	isTooOld := now.Sub(b.lastBegan) >= reuseTime
	return debt <= burst || isTooOld && debt <= overdraft
}

// waitLimit returns how long checks wait for a reading that begins now.
func (b *budget) waitLimit(now boottime.Instant) time.Duration {
	return max(longestWait-b.debt(now), shortestWait)
}

func (b *budget) charge(began, ended boottime.Instant) {
	cost := min(ended.Sub(began), highestCost)
	b.paidAt = max(b.paidAt, began).Add(cost * readingShare)
	b.lastBegan = began
}
