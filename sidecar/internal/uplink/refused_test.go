package uplink_test

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/shared/transport/tunnel/tunneltest"
)

// Every reason for which a connection does not come about reaches the keeper,
// which shows it to users.
func TestWhyNoConnectionCameAboutIsTold(t *testing.T) {
	t.Parallel()
	t.Run("nobody listens", func(t *testing.T) {
		t.Parallel()
		f := run(t, tunneltest.NewPKI(t), newRegistrar(), deadAddress(t))
		f.pass()
		require.Contains(t, receive(t, f.registrar.failures), "connection refused")
	})
	t.Run("the authority ends the stream", func(t *testing.T) {
		t.Parallel()
		pki := tunneltest.NewPKI(t)
		r := serveReplica(t, pki)
		f := run(t, pki, newRegistrar(), r.addr)
		s := r.next(t)
		s.frame()
		s.end(status.Error(codes.FailedPrecondition, "protocol 1 to 1: this authority speaks 2 to 3"))
		require.Equal(t, "protocol 1 to 1: this authority speaks 2 to 3", receive(t, f.registrar.failures))
	})
	t.Run("the keeper refuses the session", func(t *testing.T) {
		t.Parallel()
		pki := tunneltest.NewPKI(t)
		r := serveReplica(t, pki)
		reg := newRegistrar()
		reg.refuse = errors.New("margin 1s + lock_delay 2s: must be at least 3.5s")
		f := run(t, pki, reg, r.addr)
		r.register(t, "s1")
		require.Equal(t, reg.refuse.Error(), receive(t, f.registrar.failures))
	})
}
