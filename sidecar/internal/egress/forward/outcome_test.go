package forward_test

import (
	"io"
	"net"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
)

// startSession returns both ends of a connection on which one request has got its response.
func startSession(t *testing.T, setup func(*testing.T, string) *bench) (b *bench, caller, provider *net.TCPConn) {
	url, conns := device(t)
	b = setup(t, url)
	caller = b.dial()
	write(t, caller, "deploy")
	provider = <-conns
	read(t, provider, 6)
	write(t, provider, "started")
	read(t, caller, 7)
	return b, caller, provider
}

func reset(t *testing.T, c *net.TCPConn) {
	require.NoError(t, c.SetLinger(0))
	require.NoError(t, c.Close())
}

func TestOutcome_AResetAfterTheGoodbyeIsDone(t *testing.T) {
	t.Parallel()
	b, caller, provider := startSession(t, setupPatient)
	write(t, caller, "QUIT")
	require.NoError(t, caller.Close())
	read(t, provider, 1)
	reset(t, provider)
	require.Equal(t, effect.Succeeded, b.only().State)
}

func TestOutcome_AResetWhileTheJobWaitsIsUnknown(t *testing.T) {
	t.Parallel()
	b, caller, provider := startSession(t, setupWithTimeouts)
	write(t, caller, "COMMIT")
	read(t, provider, 6)
	reset(t, provider)
	_, err := io.ReadAll(caller)
	require.ErrorIs(t, err, syscall.ECONNRESET)
	require.NoError(t, caller.Close())
	require.Equal(t, effect.Unknown, b.only().State)
}

func TestOutcome_ASlowCloseOfTheProviderIsDoneOnlyIfTheJobHasClosed(t *testing.T) {
	t.Parallel()
	for hasClosed, want := range map[bool]effect.State{true: effect.Succeeded, false: effect.Unknown} {
		b, caller, provider := startSession(t, setupWithTimeouts)
		if hasClosed {
			require.NoError(t, caller.Close())
			_, err := io.ReadAll(provider)
			require.NoError(t, err)
		}
		b.release()
		require.Equal(t, want, b.only().State)
	}
}

func TestOutcome_AConnectionThatIsOpenAtAStopIsUnknown(t *testing.T) {
	t.Parallel()
	b, _, provider := startSession(t, setupPatient)
	go func() { // as sshd does
		_, _ = io.ReadAll(provider)
		provider.Close()
	}()
	b.stop()
	require.Equal(t, effect.Unknown, b.only().State)
	require.Equal(t, effect.CauseConnectionCut, b.only().UnknownCause)
}

func TestOutcome_ACancelRequestOfPostgresNeedsNoResponse(t *testing.T) {
	t.Parallel()
	url, conns := device(t)
	b := setupWithTimeouts(t, url)
	caller := b.dial()
	write(t, caller, "\x00\x00\x00\x10\x04\xd2\x16\x2epid.key.")
	provider := <-conns
	read(t, provider, 16)
	require.NoError(t, provider.Close())
	_, err := io.ReadAll(caller)
	require.NoError(t, err)
	require.NoError(t, caller.Close())
	require.Equal(t, effect.Succeeded, b.only().State)
}
