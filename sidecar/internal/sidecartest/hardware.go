package sidecartest

import (
	"sync/atomic"
	"time"

	"github.com/forgeyard/concurrency/sidecar/internal/witness"
)

// HardwareClock runs with the clock of a sidecar, until a test puts it ahead.
type HardwareClock struct {
	clock    *Clock
	ahead    atomic.Int64
	readings atomic.Int64
	jumps    atomic.Int64 // by this much at each reading
}

// Advance is what a pause of the machine does to the clock.
func (h *HardwareClock) Advance(d time.Duration) { h.ahead.Add(int64(d)) }

// JumpAtEachReading makes the clock erratic. Zero makes it steady again.
func (h *HardwareClock) JumpAtEachReading(d time.Duration) { h.jumps.Store(int64(d)) }

// Readings counts how often the sidecar has read the clock.
func (h *HardwareClock) Readings() int64 { return h.readings.Load() }

func (h *HardwareClock) open() (witness.HardwareClock, func(), error) {
	if h == nil {
		return nil, func() {}, nil
	}
	return h.read, func() {}, nil
}

func (h *HardwareClock) read() (int64, error) {
	h.readings.Add(1)
	shown := time.Duration(h.clock.Boot()) + time.Duration(h.ahead.Add(h.jumps.Load()))
	return int64(shown / time.Second), nil
}
