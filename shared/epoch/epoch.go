package epoch

import (
	"errors"
	"fmt"
	"strconv"
	"time"
)

// CounterBits is the width of the counter. The generation takes the 23 bits
// above it, so that an Epoch fits a signed 64-bit column.
const CounterBits = 40

// These are the highest values of the two parts.
const (
	MaxGeneration Generation = 1<<23 - 1
	maxCounter               = 1<<CounterBits - 1
)

// ErrExhausted says that a generation or counter would not fit any more. It is
// an alarm, not a transient condition (DESIGN 3, Epoch 3).
var ErrExhausted = errors.New("epoch: exhausted")

// Epoch is a fencing token. Each grant of a scope has a higher one than all grants before it, so a provider that
// remembers the highest one can refuse a former holder. Zero means "never granted".
type Epoch uint64

// Generation counts the times that the authority may have had a data loss. It starts at 1.
type Generation uint32

// Generation returns the high part.
func (e Epoch) Generation() Generation { return Generation(e >> CounterBits) }

// Counter returns the low part.
func (e Epoch) Counter() uint64 { return uint64(e) & maxCounter }

// String returns the decimal form that travels in headers and JSON.
func (e Epoch) String() string { return strconv.FormatUint(uint64(e), 10) }

// Parse reads the decimal form. It refuses what does not fit 63 bits.
func Parse(s string) (Epoch, error) {
	v, err := strconv.ParseUint(s, 10, 63)
	if err != nil {
		return 0, fmt.Errorf("epoch: %q: must be a decimal number below 2^63", s)
	}
	return Epoch(v), nil
}

// Next returns the epoch of the next owner. It is above e, and above every epoch of the generations before g,
// which the store may have lost. It fails with ErrExhausted rather than carry into the generation.
func Next(e Epoch, g Generation) (Epoch, error) {
	if g > MaxGeneration {
		return 0, fmt.Errorf("%w: generation %d", ErrExhausted, g)
	}
	first := Epoch(g)<<CounterBits + 1
	if e < first {
		return first, nil
	}
	if e.Counter() == maxCounter {
		return 0, fmt.Errorf("%w: counter of generation %d", ErrExhausted, e.Generation())
	}
	return e + 1, nil
}

var clockOrigin = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// Raise returns the generation to store after a possible data loss. It is above the stored one and above witness,
// which is the highest verified generation that was seen outside the store, or 0.
//
// It is also at least the number of five-minute units since clockOrigin. So a second restore of the same
// dump gets a higher generation than the first one did (DESIGN 3, Epoch 3, FC-97).
func Raise(stored, witness Generation, now time.Time) (Generation, error) {
	next := max(uint64(stored)+1, uint64(witness)+1)
	if units := now.Sub(clockOrigin) / (5 * time.Minute); units > 0 {
		next = max(next, uint64(units))
	}
	if next > uint64(MaxGeneration) {
		return 0, fmt.Errorf("%w: generation %d", ErrExhausted, next)
	}
	return Generation(next), nil
}
