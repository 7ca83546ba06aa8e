package nextprocess

import (
	"fmt"
	"os"
	"time"
)

// Cause is that of a waiting request which only the next process will take.
const Cause = "sidecar-stopping"

const (
	// markAhead is how far in the future the mark lies.
	markAhead = 8 * time.Second
	// markSlack is how long a caller waits beyond the time of a socket. Its attempt may have failed just before
	// the next process replaced the mark.
	markSlack = 2 * time.Second
)

// Announce marks the socket of a sidecar that is about to close it.
func Announce(socket string, now time.Time) error {
	if err := os.Chtimes(socket, time.Time{}, now.Add(markAhead)); err != nil {
		return fmt.Errorf("mark socket: %w", err)
	}
	return nil
}

// RemainingWait returns how long a new job should still wait for a sidecar that it has not reached at socket.
// That is 0 unless one has just stopped or started there.
func RemainingWait(socket string, now time.Time) time.Duration {
	info, err := os.Stat(socket)
	if err != nil || info.Mode().Type() != os.ModeSocket {
		return 0
	}
	ahead := info.ModTime().Sub(now)
	if ahead > 2*markAhead { // the clock was set back
		return 0
	}
	return max(ahead+markSlack, 0)
}
