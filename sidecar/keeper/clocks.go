package keeper

import (
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// A process that is preempted between the readings of two clocks sees a jump that did not happen.
// So the tightest of a few readings is taken.
const (
	maxClockBlur     = 2 * time.Millisecond
	maxClockReadings = 5
)

func readClocks(c clock.Clock) node.Moment {
	best := readClocksOnce(c)
	for n := 1; best.Blur > maxClockBlur && n < maxClockReadings; n++ {
		if again := readClocksOnce(c); again.Blur < best.Blur {
			best = again
		}
	}
	return best
}

func readClocksOnce(c clock.Clock) node.Moment {
	m := node.Moment{Boot: c.Boot(), Mono: c.Mono(), Wall: c.Now()}
	m.Blur = c.Boot().Sub(m.Boot)
	return m
}

// CompareClocks makes the loop check the clocks now instead of at its next timer, which does not
// advance while the machine sleeps.
func (k *Keeper) CompareClocks() { k.postEvent(node.Tick{}) }
