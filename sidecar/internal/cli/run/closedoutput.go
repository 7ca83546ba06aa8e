//go:build linux

package run

import (
	"errors"
	"io"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/cijob"
)

var errOutputClosed = errors.New("standard output was closed, so nobody would get the variables. Repeat the command, and read its output")

// outputWatch ends the wait of a command whose reader has gone, such as one that sshd has started without a terminal.
// It sends this process SIGTERM, so that the wait ends as it does for a cancel, which often closes the output too.
type outputWatch struct {
	mu           sync.Mutex
	isStopped    bool
	hasSignalled bool
}

func (w *outputWatch) start(a *cli.App) {
	go func() {
		if pollClose(a.Out, noTimeout) {
			w.terminateUnlessStopped(a)
		}
	}()
}

func (w *outputWatch) terminateUnlessStopped(a *cli.App) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.isStopped {
		w.hasSignalled = true
		cijob.TerminateSelf()
		a.Say("%v", errOutputClosed)
	}
}

// stop ends the watch, and reports whether it has sent the signal.
func (w *outputWatch) stop() (wasClosed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isStopped = true
	return w.hasSignalled
}

func isClosed(out io.Writer) bool { return pollClose(out, 0) }

const noTimeout = -1

// pollClose waits until a pipe has lost its readers, a socket its peer, or a terminal has hung up. It writes nothing.
// A regular file and /dev/null never close. It returns false if out cannot be watched.
func pollClose(out io.Writer, timeoutMillis int) bool {
	file, isFile := out.(*os.File)
	if !isFile {
		return false
	}
	polled := []unix.PollFd{{Fd: int32(file.Fd())}} // poll reports an error and a hangup without being asked
	for {
		_, err := unix.Poll(polled, timeoutMillis)
		if !errors.Is(err, unix.EINTR) {
			return err == nil && polled[0].Revents&(unix.POLLERR|unix.POLLHUP) != 0
		}
	}
}
