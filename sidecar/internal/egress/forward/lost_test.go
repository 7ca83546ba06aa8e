package forward_test

import (
	"io"
	"net"
	"net/http"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/egress/forward"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/stale"
	"github.com/forgeyard/concurrency/sidecar/journal"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// taking is a provider whose connections are greeted and closed, in place of package proxy.
func taking() forward.Provider {
	return forward.Provider{
		Name: "console",
		Take: func(_ ownership.Key, c net.Conn) {
			io.WriteString(c, "taken")
			c.Close()
		},
	}
}

func TestAnOwnAddressStaysOpenUntilTheLostHoldIsForgotten(t *testing.T) {
	t.Parallel()
	b := setupWith(t, taking(), nil)
	address := b.address()
	b.lose()
	require.Empty(t, b.forward.Addresses(b.hold.Term.Key), "a lost hold is told no address")

	c, err := net.Dial("tcp", address)
	require.NoError(t, err)
	defer c.Close()
	said, err := io.ReadAll(c)
	require.NoError(t, err)
	require.Equal(t, "taken", string(said))

	b.gate.Forget(b.hold.Term.Key)
	_, err = net.Dial("tcp", address)
	require.ErrorIs(t, err, syscall.ECONNREFUSED)
}

func TestAnUnusedConnectionIsNotRecordedAsRejected(t *testing.T) {
	t.Parallel()
	b := setupWith(t, taking(), nil)
	for range 200 { // most are closed before the forwarder asks for their user
		require.NoError(t, b.dial().Close())
	}
	_, err := io.ReadAll(b.dial())
	require.NoError(t, err)
	b.stop()
	require.Empty(t, b.journal.List(journal.Filter{}))
}

func TestAnOwnAddressClosesAfterARelease(t *testing.T) {
	t.Parallel()
	b := setupWith(t, taking(), nil)
	address := b.address()
	b.release()
	b.gate.Cut(b.hold.Term.Key)
	_, err := net.Dial("tcp", address)
	require.ErrorIs(t, err, syscall.ECONNREFUSED)
}

func TestAProxySettingTellsOfTheLoss(t *testing.T) {
	t.Parallel()
	_, port := secure(t)
	b := setup(t, "connect://127.0.0.1:"+port, nil)
	address := b.forward.Addresses(b.hold.Term.Key)[forward.ProxyName]
	b.lose()

	c, err := net.Dial("tcp", address)
	require.NoError(t, err)
	defer c.Close()
	_, err = io.WriteString(c, http.MethodConnect+" 127.0.0.1:"+port+" HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n")
	require.NoError(t, err)
	said, err := io.ReadAll(c)
	require.NoError(t, err)
	require.Contains(t, string(said), "HTTP/1.1 412")
	require.Contains(t, string(said), "was lost (revoked); nothing was sent")
	require.EqualValues(t, 2, b.stale.Count(b.hold.Term, stale.Write{}), "the connection was the first stale write")
}
