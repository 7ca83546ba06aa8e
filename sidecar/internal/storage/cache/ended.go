package cache

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/sidecar/node"
)

// MaxEnded is how many ended holds are kept.
const MaxEnded = 10_000

// endedSlot is the key of a record, which replaces the one that is MaxEnded older.
func endedSlot(e node.EndedHold) string { return fmt.Sprintf("%05d", e.Number%MaxEnded) }

// LoadEnded returns the holds that have ended last, the oldest first.
func (c *Cache) LoadEnded() ([]node.EndedHold, error) {
	all, err := readBucket[node.EndedHold](c, bucketEnded, "ended hold")
	all = slices.DeleteFunc(all, func(e node.EndedHold) bool { return len(e.Terms) == 0 })
	slices.SortFunc(all, func(a, b node.EndedHold) int { return cmp.Compare(a.Number, b.Number) })
	return all, err
}
