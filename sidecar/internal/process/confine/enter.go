//go:build linux

package confine

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/process/confine/control"
)

// The requests of Enter, beside the addresses and services that it offers.
const (
	controlRequest = "control"   // with the listener of package control
	packetsRequest = "packets"   // with the socket of openCapture
	blindRequest   = "blind: "   // and why there is no such socket
	unnamedRequest = "unnamed: " // and why providers are not reachable under their names
	sshRequest     = "ssh: "     // and what could not be mounted for it
	failedRequest  = "failed: "  // and why the command will not start
	readyRequest   = "ready"
)

// argumentPrefix begins the argument for Enter: a descriptor, addresses and services, with commas between them.
const argumentPrefix = "confine="

// ErrReported says that the process outside knows why the command does not start, or is gone.
var ErrReported = errors.New("confine: the command was not started")

// IsArgument reports whether a process was started with this argument in order to call Enter.
func IsArgument(arg string) bool { return strings.HasPrefix(arg, argumentPrefix) }

func formatArgument(fd int, addresses []netip.AddrPort, services []service) string {
	arg := argumentPrefix + strconv.Itoa(fd)
	for _, at := range addresses {
		arg += "," + at.String()
	}
	for _, s := range services {
		arg += "," + s.String()
	}
	return arg
}

// Enter sets up the namespace of this process, and then replaces the process by the program at path. It
// returns only if it fails.
func Enter(ctx context.Context, arg, path string, args, env []string) error {
	words := strings.Split(strings.TrimPrefix(arg, argumentPrefix), ",")
	fd, err := strconv.ParseUint(words[0], 10, 31)
	if err != nil {
		return fmt.Errorf("descriptor in %q: %w", arg, err)
	}
	c, err := openSocket[*net.UnixConn](int(fd))
	if err != nil {
		return err
	}
	outside := control.Conn{UnixConn: c}
	runtime.LockOSThread() // mounts, capabilities and the death signal are those of the thread that calls execve
	if err = setUpNamespace(ctx, outside, control.ParseAddresses(words[1:]), parseServices(words[1:])); err == nil {
		err = execWithoutCapabilities(path, args, env)
	}
	_ = outside.Send(failedRequest+err.Error(), nil) // the other end may be closed
	return ErrReported
}

// openSocket takes over a descriptor.
func openSocket[C net.Conn](fd int) (socket C, _ error) {
	f := os.NewFile(uintptr(fd), "socket")
	defer f.Close()
	c, err := net.FileConn(f)
	if err != nil {
		return socket, err
	}
	socket, ok := c.(C)
	if !ok {
		c.Close()
		return socket, fmt.Errorf("descriptor %d is another kind of socket", fd)
	}
	return socket, nil
}

func setUpNamespace(ctx context.Context, outside control.Conn, addresses []netip.AddrPort, services []service) error {
	if err := enableLoopback(); err != nil { // AppArmor allows the namespace, and denies its capabilities
		return explainRefusal(fmt.Errorf("enable loopback: %w", err), true, readSetting)
	}
	l, err := control.Listen()
	if err != nil {
		return err
	}
	defer l.Close()
	if err := outside.Request(controlRequest, l); err != nil {
		return err
	}
	hasGateway, err := offerGateway(ctx, outside, services)
	if err != nil {
		return err
	}
	if err := offerCapture(outside, hasGateway); err != nil {
		return err
	}
	for _, at := range addresses {
		_ = outside.Offer(ctx, at) // the response to readyRequest says whether one is missing that is needed
	}
	if err := mountForSSH(); err != nil {
		_ = outside.Request(sshRequest+err.Error(), nil) // the next request fails too
	}
	if err := offerLoopbackServices(ctx, outside, services); err != nil {
		return err
	}
	return outside.Request(readyRequest, nil)
}

// offerCapture fails only if the other end does: a job is confined without explanations too.
func offerCapture(outside control.Conn, hasGateway bool) error {
	packets, err := openCapture()
	if err != nil {
		return outside.Request(blindRequest+err.Error(), nil)
	}
	defer packets.Close()
	if !hasGateway { // without a route the kernel sends no packet that could be captured
		if err := routeAllToLoopback(); err != nil {
			return outside.Request(blindRequest+err.Error(), nil)
		}
	}
	return outside.Request(packetsRequest, packets)
}

func enableLoopback() error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	lo, err := unix.NewIfreq("lo")
	if err != nil {
		return err
	}
	lo.SetUint16(unix.IFF_UP | unix.IFF_LOOPBACK)
	return unix.IoctlIfreq(fd, unix.SIOCSIFFLAGS, lo)
}

func execWithoutCapabilities(path string, args, env []string) error {
	if err := dropCapabilities(); err != nil {
		return fmt.Errorf("drop capabilities: %w", err)
	}
	if err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGTERM), 0, 0, 0); err != nil { // as supervise.Inner needs it
		return fmt.Errorf("set death signal: %w", err)
	}
	return fmt.Errorf("start %s: %w", path, syscall.Exec(path, args, env))
}
