package forward_test

import (
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// session is a job that holds a device and has a console open to it.
func session(t *testing.T) (s *sidecartest.Sidecar, hold *client.Hold, job net.Conn, dut *net.TCPConn) {
	t.Helper()
	url, conns := device(t)
	s = sidecartest.Start(t, sidecartest.Options{Providers: []sidecar.ProviderConfig{{Name: "console", URL: url}}})
	c, err := client.Dial(s.Socket)
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	pixel, err := scope.Parse("acme/device:pixel-7")
	require.NoError(t, err)
	hold, err = c.Acquire(t.Context(), pixel)
	require.NoError(t, err)
	job, err = net.Dial("tcp", hold.Addresses()["console"])
	require.NoError(t, err)
	t.Cleanup(func() { job.Close() })
	require.NoError(t, job.SetDeadline(time.Now().Add(patience)))
	return s, hold, job, <-conns
}

// TestFC81_AConsoleEndsWithinASecondOfTheRevoke, idle as it is.
//
// Field case FC-81: A console stayed connected after its user was removed
// (https://github.com/labgrid-project/labgrid/issues/449).
// Here: Connections through the sidecar end within a second of the revocation.
//
// Promise: A raw connection to a device or a database ends within a second of the loss, even if it is idle. It lasts as
// long as its job.
// Limit: A restart of the sidecar waits for it, and ends it after ten minutes, or 25 s without systemd.
func TestFC81_AConsoleEndsWithinASecondOfTheRevoke(t *testing.T) {
	t.Parallel()
	s, hold, job, device := session(t)
	elapsed := sidecartest.StartStopwatch(t)
	s.Authority.ForceRelease(hold.Scope(), "ann", "the rack is being moved")
	_, err := device.Read(make([]byte, 1))
	require.ErrorIs(t, err, syscall.ECONNRESET)
	require.Less(t, elapsed(), time.Second)
	_, err = job.Read(make([]byte, 1))
	require.ErrorIs(t, err, syscall.ECONNRESET)
	again, err := net.Dial("tcp", job.RemoteAddr().String())
	if err == nil { // the listener is closed a moment later
		_, err = again.Read(make([]byte, 1))
	}
	require.Error(t, err)
}

// TestFC83_AnIdleSessionLastsAsLongAsItsHold: what keeps a device is that its
// job lives, not that somebody types.
//
// Field case FC-83: Automation counted as idle, and the device was released
// (https://github.com/openstf/stf/issues/881).
// Here: A hold lives as long as its job. Whether an operator is active does not matter.
func TestFC83_AnIdleSessionLastsAsLongAsItsHold(t *testing.T) {
	t.Parallel()
	s, hold, job, device := session(t)
	s.PassTime(2 * sidecartest.Lasting().TTL)
	require.NoError(t, hold.Context().Err())
	write(t, job, "ok")
	require.Equal(t, "ok", read(t, device, 2))
}
