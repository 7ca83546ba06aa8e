package poll

import (
	"os"
	"time"
)

// Until calls done at once and then every interval, until it returns true. It reports false if done
// still returns false after the timeout.
func Until(timeout, interval time.Duration, done func() bool) bool {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for began := time.Now(); !done(); <-tick.C {
		if time.Since(began) > timeout {
			return false
		}
	}
	return true
}

// ReadText returns what a file has so far. A missing file has no text.
func ReadText(path string) string {
	text, _ := os.ReadFile(path)
	return string(text)
}
