package proxy

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/http1"
)

func TestAConnectionThatStaysIdleIsClosed(t *testing.T) {
	t.Parallel()
	m := clocktest.New(time.Unix(0, 0))
	p := &pool{clock: m}
	ours, theirs := net.Pipe()
	require.True(t, p.push(&pooledConn{client: (&http1.Client{Clock: m}).NewConn(ours, nil)}))
	m.Advance(sweepInterval)
	_, err := theirs.Read(make([]byte, 1))
	require.ErrorIs(t, err, io.EOF)
	require.Nil(t, p.takeIdle())
}
