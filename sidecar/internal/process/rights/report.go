//go:build linux

package rights

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

const (
	// address is an abstract datagram socket in the network of a job.
	address        = "@forgeyard-rights"
	reportFormat   = "%x %x %x %q"
	maxReportBytes = 16 << 10
)

func newSocket() (int, error) {
	return unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
}

// Listen opens the socket for the report, in the network of the calling thread.
func Listen() (*os.File, error) {
	fd, err := newSocket()
	if err != nil {
		return nil, err
	}
	if err := unix.Bind(fd, &unix.SockaddrUnix{Name: address}); err != nil {
		unix.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), address), nil
}

// ReportThread sends the rights that a child of the calling thread gets. It does not block. It ignores a failure: most
// often the command has no network of its own, and otherwise Receive fails.
func ReportThread() {
	fd, err := newSocket()
	if err != nil {
		return
	}
	defer unix.Close(fd)
	if unix.Connect(fd, &unix.SockaddrUnix{Name: address}) != nil {
		return
	}
	r, err := Read("/proc/thread-self")
	if err != nil {
		_, _ = unix.Write(fd, []byte(err.Error())) // so that no later report is the first
		return
	}
	r.effective &= r.bounding // as execve does
	_, _ = unix.Write(fd, fmt.Appendf(nil, reportFormat, r.bounding, r.inheritable, r.effective, r.sandbox))
}

// Receive takes the oldest report from the socket of Listen. It does not block, so call it after the job has started.
func Receive(socket int) (Rights, error) {
	buffer := make([]byte, maxReportBytes)
	size, _, err := unix.Recvfrom(socket, buffer, unix.MSG_DONTWAIT)
	if err != nil {
		return Rights{}, fmt.Errorf("the supervisor has not reported the rights of the job: %w", err)
	}
	var r Rights
	report := string(buffer[:size])
	if _, err := fmt.Sscanf(report, reportFormat, &r.bounding, &r.inheritable, &r.effective, &r.sandbox); err != nil {
		return Rights{}, fmt.Errorf("the supervisor could not read the rights of the job: %s", report)
	}
	return r, nil
}
