package waitqueue

import (
	"cmp"
	"time"
)

// MaxPriority is the highest priority of a waiter; the lowest is 0.
const MaxPriority = 63

// Key orders waiters: the lesser goes first.
type Key struct {
	At time.Time
	ID string
}

// Key returns the position of w in the order.
func (w Waiter) Key() Key { return Key{At: w.OrderAt, ID: w.ID} }

// Compare returns a negative number when k goes before other, a positive one
// when it goes after it, and zero for the key of the same waiter.
func (k Key) Compare(other Key) int {
	return cmp.Or(k.At.Compare(other.At), cmp.Compare(k.ID, other.ID))
}
