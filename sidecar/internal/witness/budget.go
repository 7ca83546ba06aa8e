package witness

import (
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
)

const (
	// readingShare lets readings take one part in so many of the time.
	readingShare = 10
	// Readings may be ahead of their share by burst, and still be made for each check. From there up to overdraft,
	// they are reused. Only a slow clock gets beyond that, and is then read less often.
	burst     = 10 * time.Millisecond
	overdraft = 200 * time.Millisecond
	// A reading is reused for reuseFactor times its cost, so that a transfer hardly notices it.
	reuseFactor  = 40
	longestReuse = 10 * time.Millisecond
	// A reading is quick if its reuse keeps it within the share. A clock is slow if no reading has been quick for
	// stallMemory, or ever. Any other long reading has stalled: the machine was busy, and the clock is not at fault.
	stallMemory = time.Minute
	// highestCost limits what one reading of a slow clock costs.
	highestCost = time.Second
	// highestWakeCost limits what the wakeup of a check adds to that. Any more is the load of the machine.
	highestWakeCost = 200 * time.Microsecond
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
	lastCost  time.Duration
	lastTook  time.Duration
	// untilSlow is what is left of stallMemory since the last quick reading.
	untilSlow time.Duration
}

// isSlow takes how long the present reading has been running, or zero.
func (b *budget) isSlow(running time.Duration) bool { return running >= b.untilSlow }

// debt returns how much more time the readings have taken than their share.
func (b *budget) debt(now boottime.Instant) time.Duration {
	return max(b.paidAt.Sub(now), 0) / readingShare
}

func (b *budget) allowsReading(now boottime.Instant) bool {
	debt := b.debt(now)
	isTooOld := now.Sub(b.lastBegan) >= min(b.lastCost*reuseFactor, longestReuse)
	return debt <= burst || isTooOld && debt <= overdraft
}

// waitLimit returns how long checks wait for a reading that begins now.
func (b *budget) waitLimit(now boottime.Instant) time.Duration {
	return max(longestWait-b.debt(now), shortestWait)
}

func (b *budget) chargeReading(began, ended boottime.Instant) {
	took := ended.Sub(began)
	quickCost := longestReuse / readingShare
	if took <= quickCost {
		b.untilSlow = stallMemory
	} else {
		idle := began.Sub(b.lastBegan) - b.lastTook
		b.untilSlow -= took + min(idle, highestCost) // a long time without readings says nothing about the clock
	}

	b.lastCost = min(took, quickCost)
	if b.isSlow(0) {
		b.lastCost = min(took, max(b.lastTook, longestWait), highestCost)
	}
	b.lastBegan = began
	b.lastTook = took
	b.paidAt = max(b.paidAt, began).Add(b.lastCost * readingShare)
	if !b.isSlow(0) {
		b.paidAt = min(b.paidAt, findReuseLimit(ended))
	}
}

// findReuseLimit returns the value of paidAt at which the debt is just above burst.
func findReuseLimit(now boottime.Instant) boottime.Instant {
	const highestDebt = burst + time.Millisecond
	return now.Add(highestDebt * readingShare)
}

// chargeWakeup adds the time from the end of a reading until its check went on.
func (b *budget) chargeWakeup(took time.Duration) {
	cost := min(took, highestWakeCost)
	b.lastCost += cost
	b.paidAt = b.paidAt.Add(cost * readingShare)
}

// chargeReuse counts a reading that was saved, as far as it keeps the debt above burst. So readings are reused for
// as long as the traffic is heavy, and do not take their whole share from it.
func (b *budget) chargeReuse(now boottime.Instant) {
	limit := findReuseLimit(now)
	if b.paidAt.Before(limit) {
		b.paidAt = min(b.paidAt.Add(b.lastCost*readingShare), limit)
	}
}
