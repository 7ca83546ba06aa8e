package egress_test

import (
	"context"
	"net"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

func TestHangUp_RunsNoTimeoutWhileTheSidecarHoldsDataBack(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("unix", t.TempDir()+"/s")
	require.NoError(t, err)
	defer l.Close()
	job, err := net.Dial("unix", l.Addr().String())
	require.NoError(t, err)
	defer job.Close()
	_, err = job.Write([]byte("unread"))
	require.NoError(t, err)
	accepted, err := l.Accept()
	require.NoError(t, err)
	defer accepted.Close()
	caller := accepted.(*net.UnixConn)

	synctest.Test(t, func(t *testing.T) {
		const heldBack = 1000 // pauses, which last much longer than the timeout
		pauses := 0
		cut := make(chan struct{})
		egress.HangUp{
			Clock:     clock.System(),
			Caller:    caller,
			Meter:     delivery.NewMeter(clock.System(), delivery.Sender{Reader: caller, Socket: caller, CountQueued: func() (int64, bool) { return 0, true }}),
			AwaitData: func(context.Context) bool { pauses++; return pauses <= heldBack },
			Cut:       func() { close(cut) },
		}.Start(t.Context())
		<-cut
		require.Greater(t, pauses, heldBack)
	})
}
