//go:build unix

package shell

import (
	"errors"

	"golang.org/x/sys/unix"
)

// IsOutputRead reports whether standard output and standard error both still have their reader. A SIGPIPE of a command
// has then come from a pipe of its own. A pipe without a reader has POLLERR or POLLHUP, by the system (poll(2)).
func IsOutputRead() bool {
	outputs := []unix.PollFd{{Fd: int32(unix.Stdout), Events: unix.POLLOUT}, {Fd: int32(unix.Stderr), Events: unix.POLLOUT}}
	for {
		_, err := unix.Poll(outputs, 0)
		if !errors.Is(err, unix.EINTR) {
			events := outputs[0].Revents | outputs[1].Revents
			return err == nil && events&(unix.POLLERR|unix.POLLHUP) == 0
		}
	}
}
