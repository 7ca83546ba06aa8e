//go:build linux

package run

import (
	"errors"
	"io"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

var errOutputClosed = errors.New("standard output was closed, so nobody would get the variables. Repeat the command, and read its output")

// outputWatch ends the wait of a command whose reader has gone, such as one that sshd has started without a terminal.
// It sends this process SIGTERM, so that each phase of the wait ends as it does for a cancel.
type outputWatch struct {
	mu           sync.Mutex
	isStopped    bool
	hasSignalled bool
}

func (w *outputWatch) start(out io.Writer) {
	go func() {
		if awaitClose(out) {
			w.terminateUnlessStopped()
		}
	}()
}

func (w *outputWatch) terminateUnlessStopped() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.isStopped {
		w.hasSignalled = true
		_ = unix.Kill(os.Getpid(), unix.SIGTERM) // this process exists
	}
}

// stop ends the watch, and reports whether it has sent the signal.
func (w *outputWatch) stop() (wasClosed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isStopped = true
	return w.hasSignalled
}

// awaitClose blocks until a pipe has lost its readers, a socket its peer, or a terminal has hung up. It writes
// nothing, and never returns for a regular file or /dev/null. It returns false if out cannot be watched.
func awaitClose(out io.Writer) bool {
	file, isFile := out.(*os.File)
	if !isFile {
		return false
	}
	polled := []unix.PollFd{{Fd: int32(file.Fd())}} // poll reports an error and a hangup without being asked
	for {
		_, err := unix.Poll(polled, -1)
		if !errors.Is(err, unix.EINTR) {
			return err == nil && polled[0].Revents&(unix.POLLERR|unix.POLLHUP) != 0
		}
	}
}
