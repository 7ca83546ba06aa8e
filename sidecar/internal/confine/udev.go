//go:build linux

package confine

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

// udev announces devices only in the network namespace of the machine, and libusb finds a board that has
// re-enumerated in no other way. So the run repeats each event in the job's namespace. It does so for every job,
// because a job can acquire a device later. The events then come from the run's user. libudev accepts them if
// that is root, and since systemd 252 also if it is the reader's own user (check_sender_uid in device-monitor.c).

const (
	// udevGroup is the netlink group of the events that udev has processed, as a mask.
	udevGroup = 2
	// maxUdevEventBytes is far more than the properties of a device take.
	maxUdevEventBytes = 64 << 10
	// udevBufferBytes has room for a burst of events. The kernel may grant less (net.core.rmem_max).
	udevBufferBytes = 4 << 20
)

// openUdevSocket returns a socket of this thread's namespace that receives the events of these groups.
func openUdevSocket(groups uint32) (*os.File, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_KOBJECT_UEVENT)
	if err != nil {
		return nil, fmt.Errorf("open a socket for udev's events: %w", err)
	}
	err = errors.Join(
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, udevBufferBytes),
		unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: groups}),
	)
	if err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("configure a socket for udev's events: %w", err)
	}
	return os.NewFile(uintptr(fd), "udev"), nil
}

// offerUdevSocket runs in the namespace of the job. A process that may not listen to udev here or in the run may
// not do so unconfined either, so a failure makes no difference.
func offerUdevSocket(run runConn) {
	socket, err := openUdevSocket(0)
	if err == nil {
		_ = run.pass(udevRequest, socket)
	}
}

// relayUdevEvents takes over the socket of offerUdevSocket, and sends to it in the background.
func (n *Network) relayUdevEvents(toJob *os.File) error {
	fromMachine, err := openUdevSocket(udevGroup)
	if err != nil {
		toJob.Close()
		return err
	}
	n.readUntilJobEnds(fromMachine, func(fromMachine *os.File) {
		defer toJob.Close()
		copyUdevEvents(toJob, fromMachine)
	})
	return nil
}

// copyUdevEvents checks no sender, because only a process with CAP_NET_ADMIN can send to such a socket.
func copyUdevEvents(toJob, fromMachine *os.File) {
	event := make([]byte, maxUdevEventBytes)
	for {
		size, err := fromMachine.Read(event)
		if errors.Is(err, unix.ENOBUFS) { // some were lost, as for any slow reader
			continue
		}
		if err != nil {
			return
		}
		_ = jobnet.WithFD(toJob, func(fd int) error { // it can fail if nobody in the job listens
			return unix.Sendto(fd, event[:size], 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: udevGroup})
		})
	}
}
