package proxy

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/http1"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestPool_ClosesEachConnectionWhenItExpires(t *testing.T) {
	t.Parallel()
	m := clocktest.New(time.Unix(0, 0))
	p := &pool{clock: m, sweeping: true} // the test sweeps
	older := pushPipe(t, p)
	m.Advance(time.Second)
	pushPipe(t, p)
	m.Advance(maxIdleAge - time.Second)
	require.Equal(t, time.Second, p.closeExpired())
	_, err := older.Read(make([]byte, 1))
	require.ErrorIs(t, err, io.EOF)
	require.Len(t, p.idle, 1)
}

func TestAConnectionThatStaysIdleIsClosed(t *testing.T) {
	t.Parallel()
	m := clocktest.New(time.Unix(0, 0))
	p := &pool{clock: m}
	theirs := pushPipe(t, p)
	m.Advance(maxIdleAge)
	_, err := theirs.Read(make([]byte, 1))
	require.ErrorIs(t, err, io.EOF)
	require.Nil(t, p.takeIdle(ownership.Key{}))
}

// pushPipe adds a connection to the pool, and returns the provider's end.
func pushPipe(t *testing.T, p *pool) net.Conn {
	ours, theirs := net.Pipe()
	client := &http1.Client{Clock: p.clock}
	require.True(t, p.push(&pooledConn{client: client.NewConn(ours, nil), conn: &fencedConn{Conn: ours}}))
	return theirs
}
