package egress

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"syscall"

	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/httptunnel"
)

// Cause describes an error without any address or key.
func Cause(err error) string {
	var refused *gate.Refusal
	var tunnel *httptunnel.Error
	var op *net.OpError
	var errno syscall.Errno
	switch {
	case errors.As(err, &refused):
		return string(refused.Code)
	case errors.As(err, &tunnel) && tunnel.Status != 0:
		return fmt.Sprintf("its HTTP proxy responded %d %s", tunnel.Status, http.StatusText(tunnel.Status))
	case errors.As(err, &tunnel):
		return "its HTTP proxy did not respond (" + Cause(tunnel.Err) + ")"
	case errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded):
		return "timeout"
	case errors.Is(err, context.Canceled):
		return "the sidecar stopped"
	case errors.Is(err, net.ErrClosed):
		return "cut"
	case errors.As(err, new(*net.DNSError)):
		return "name not resolved"
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		return "closed by the provider"
	case errors.As(err, &op) && errors.As(op.Err, &errno):
		return op.Op + ": " + errno.Error()
	case errors.As(err, &op):
		return op.Op + ": " + op.Err.Error()
	}
	return err.Error()
}
