package egress

import (
	"context"
	"errors"
	"net"
)

// Advice returns a sentence to append to the Cause of an unreachable provider, which says what the
// caller can do. It is empty for every other error.
func Advice(err error) string {
	_, isUnresolved := errors.AsType[*net.DNSError](err)
	op, ok := errors.AsType[*net.OpError](err)
	isDialFailure := ok && op.Op == "dial" && !op.Timeout() && !errors.Is(err, context.Canceled)
	if !isUnresolved && !isDialFailure {
		return ""
	}
	return ". Check that it runs there, or restart the sidecar with the right URL"
}
