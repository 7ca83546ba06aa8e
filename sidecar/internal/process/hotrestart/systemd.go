package hotrestart

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/host/sdnotify"
)

// listenFDsStart is SD_LISTEN_FDS_START.
const listenFDsStart = 3

// SystemdSockets returns the sockets that systemd has passed to this process (sd_listen_fds(3)).
func SystemdSockets(environ []string) []*os.File {
	var out []*os.File
	for n := range countListenFDs(environ, os.Getpid(), os.Getppid()) {
		unix.CloseOnExec(listenFDsStart + n)
		out = append(out, os.NewFile(uintptr(listenFDsStart+n), "socket"))
	}
	return out
}

// countListenFDs returns how many descriptors were passed to the process pid. In a container they are
// for process 1, which has started this process with them.
func countListenFDs(environ []string, pid, parent int) int {
	to, err := strconv.Atoi(lookupEnv(environ, "LISTEN_PID"))
	if err != nil || to != pid && (to != 1 || parent != 1) {
		return 0
	}
	n, err := strconv.Atoi(lookupEnv(environ, "LISTEN_FDS"))
	if err != nil {
		return 0
	}
	return max(n, 0)
}

func lookupEnv(environ []string, name string) string {
	for _, v := range environ {
		if value, ok := strings.CutPrefix(v, name+"="); ok {
			return value
		}
	}
	return ""
}

// StoreInSystemd gives the socket that listens at the address to systemd, which passes it to the next
// process of the unit. Without systemd it does nothing.
func StoreInSystemd(environ []string, socket *os.File, address string) error {
	raw, err := socket.SyscallConn()
	if err != nil {
		return fmt.Errorf("store socket: %w", err)
	}
	ctl := raw.Control(func(fd uintptr) {
		err = sdnotify.Send(environ, "FDSTORE=1\nFDNAME="+systemdFDName(address), int(fd))
	})
	if err := errors.Join(ctl, err); err != nil {
		return fmt.Errorf("store socket: %w", err)
	}
	return nil
}

// RemoveFromSystemd undoes StoreInSystemd.
func RemoveFromSystemd(environ []string, address string) error {
	if err := sdnotify.Send(environ, "FDSTOREREMOVE=1\nFDNAME="+systemdFDName(address)); err != nil {
		return fmt.Errorf("forget socket: %w", err)
	}
	return nil
}

// systemdFDName replaces colons, which systemd does not allow.
func systemdFDName(address string) string { return strings.ReplaceAll(address, ":", "-") }
