package cli

import (
	"errors"
	"net"
	"syscall"

	"github.com/forgeyard/concurrency/shared/host/defaultpath"
)

// findSocket sets the socket for a command without --socket.
func (a *App) findSocket(p defaultpath.Paths) {
	a.Socket = p.Socket("")
	a.unfound = nil
	if a.Socket == "" {
		a.Socket, a.unfound = defaultpath.UnitSocket, &p
	}
}

// FindSocketAgain searches the default paths again if none had a socket so far, and returns the socket
// in use. A command never leaves a sidecar that was found: another one may have another authority.
func (a *App) FindSocketAgain() string {
	if a.unfound != nil {
		a.findSocket(*a.unfound)
		a.UseSidecar(a.Socket)
	}
	return a.Socket
}

// MayServeLater reports whether a sidecar listens at a socket, or may do so after its start. It is false
// for a path that this user cannot use.
func MayServeLater(socket string) bool {
	conn, err := net.Dial("unix", socket)
	if err == nil {
		conn.Close()
	}
	return err == nil || errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.EAGAIN)
}
