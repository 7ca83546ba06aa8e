package agenda

import (
	"hash/fnv"
	"math/rand/v2"
	"time"

	"github.com/oklog/ulid/v2"
)

// Dice make choices. Each part of the world has its own, so that a story without one part leaves the
// choices of the others as they were.
type Dice struct{ *rand.Rand }

// NewDice returns dice whose throws depend on name and number alone.
func NewDice(name string, number uint64) Dice {
	h := fnv.New64a()
	h.Write([]byte(name))
	return Dice{rand.New(rand.NewPCG(h.Sum64(), number))}
}

// OneIn reports true once in n throws.
func (d Dice) OneIn(n int) bool { return d.IntN(n) == 0 }

// UpTo returns whole milliseconds from zero to most.
func (d Dice) UpTo(most time.Duration) time.Duration {
	return time.Duration(d.Int64N(most.Milliseconds()+1)) * time.Millisecond
}

// Read fills p. It never fails.
func (d Dice) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(d.Uint64())
	}
	return len(p), nil
}

// ULID mints an id.
func (d Dice) ULID(now time.Time) string { return ulid.MustNew(ulid.Timestamp(now), d).String() }
