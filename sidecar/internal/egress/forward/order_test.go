package forward_test

import (
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

func TestDevice_GetsItsConnectionsInTheOrderOfTheirArrival(t *testing.T) {
	t.Parallel()
	o := setupOutage(t, lease.CleanAfter)
	const commands = 50
	for i := range commands {
		write(t, o.dial(), fmt.Sprintf("%02d", i))
	}
	for i := range commands {
		require.Equal(t, fmt.Sprintf("%02d", i), read(t, <-o.accepted, 2))
	}
}

func TestDevice_GetsACommandBesideAnIdleConnection(t *testing.T) {
	t.Parallel()
	o := setupOutage(t, lease.CleanAfter)
	o.dial()
	write(t, o.dial(), "off")
	<-o.accepted
	command := <-o.accepted
	require.Equal(t, "off", read(t, command, 3))
	require.NoError(t, command.CloseWrite())
}

func TestDevice_GetsTheCommandsOfCallersThatCloseAtOnce(t *testing.T) {
	t.Parallel()
	url, accepted := device(t)
	var b *bench
	var isDiskSlow atomic.Bool
	b = setup(t, url, func(commit func() error) error {
		if isDiskSlow.CompareAndSwap(true, false) {
			b.skipped.Add(int64(2 * time.Second))
		}
		return commit()
	})
	isDiskSlow.Store(true) // that is no outage
	for range 50 {         // most are closed before the forwarder asks for their user
		job := b.dial()
		write(t, job, "off")
		require.NoError(t, job.Close())
		var provider *net.TCPConn
		select {
		case provider = <-accepted:
		case <-time.After(patience):
			require.FailNow(t, "the command was dropped")
		}
		command, err := io.ReadAll(provider)
		require.NoError(t, err)
		require.Equal(t, "off", string(command))
		require.NoError(t, provider.Close())
	}
}

func TestDevice_GetsNoCommandOfAClosedCallerAfterAnOutage(t *testing.T) {
	t.Parallel()
	o := setupOutage(t, lease.CleanAfter)
	o.suspend()
	job := o.dial()
	write(t, job, "off")
	require.NoError(t, job.Close())
	<-o.gateWaits
	o.skipped.Add(int64(2 * time.Second))
	o.resume()
	write(t, o.dial(), "on.")
	require.Equal(t, "on.", read(t, <-o.accepted, 3))
}
