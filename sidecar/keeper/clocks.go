package keeper

import (
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// A process that is set aside between the reading of two clocks sees them part
// although they did not: the closest of a few readings is taken.
const (
	closeEnough  = 2 * time.Millisecond
	mostReadings = 5
)

func readClocks(c clock.Clock) node.Moment {
	best := readOnce(c)
	for n := 1; best.Blur > closeEnough && n < mostReadings; n++ {
		if again := readOnce(c); again.Blur < best.Blur {
			best = again
		}
	}
	return best
}

func readOnce(c clock.Clock) node.Moment {
	m := node.Moment{Boot: c.Boot(), Mono: c.Mono(), Wall: c.Now()}
	m.Blur = c.Boot().Sub(m.Boot)
	return m
}

// CompareClocks makes the loop look at the clocks now instead of at its next
// timer, which stands still while the machine sleeps.
func (k *Keeper) CompareClocks() { k.tell(node.Tick{}) }
