package sdnotify

import (
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// SocketVariable names the socket of the service manager. Child processes must not inherit it,
// or their messages would be taken for those of the service.
const SocketVariable = "NOTIFY_SOCKET"

// Ready is the message that completes the start of a unit with Type=notify.
const Ready = "READY=1"

// Send sends a message, with any file descriptors, to the socket that environ names.
func Send(environ []string, message string, fds ...int) error {
	i := slices.IndexFunc(environ, func(v string) bool { return strings.HasPrefix(v, SocketVariable+"=") })
	if i < 0 || environ[i] == SocketVariable+"=" {
		return nil
	}
	var rights []byte
	if len(fds) > 0 {
		rights = unix.UnixRights(fds...)
	}
	s, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err == nil {
		defer unix.Close(s)
		err = unix.Sendmsg(s, []byte(message), rights, &unix.SockaddrUnix{Name: strings.TrimPrefix(environ[i], SocketVariable+"=")}, 0)
	}
	if err != nil {
		return fmt.Errorf("notify systemd at %s: %w", environ[i], err)
	}
	return nil
}
