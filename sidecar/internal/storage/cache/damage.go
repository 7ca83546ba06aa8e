package cache

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// damagedPrefix begins the name of a file that was set aside. The time of that follows, in nanoseconds.
const damagedPrefix = "cache.db.damaged-"

// LastDamage returns when the newest of the damaged files that are still there was set aside; zero: there is none.
func (c *Cache) LastDamage() (last time.Time, err error) {
	entries, err := os.ReadDir(c.dir)
	if err != nil {
		return time.Time{}, fmt.Errorf("look for damaged caches: %w", err)
	}
	for _, e := range entries {
		suffix, found := strings.CutPrefix(e.Name(), damagedPrefix)
		if n, err := strconv.ParseInt(suffix, 10, 64); found && err == nil && time.Unix(0, n).After(last) {
			last = time.Unix(0, n)
		}
	}
	return last, nil
}
