//go:build linux

package client

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// An older sidecar does not name its network.
func TestAnOlderSidecarInAnotherNetworkIsNoticed(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.77.0.2:0") // an address that other tests do not use
	require.NoError(t, err)
	h := &Hold{c: &Client{isConfined: func() bool { return false }}}
	h.Part = Part{hold: h}
	h.last = &pb.HoldEvent{BaseUrls: map[string]string{"plans": "http://" + l.Addr().String() + "/h/key/plans"}}
	require.NoError(t, h.CheckAddresses())

	require.NoError(t, l.Close())
	require.ErrorContains(t, h.CheckAddresses(), "Upgrade the sidecar")
	_, err = h.HTTPClient("plans")
	require.ErrorContains(t, err, "Upgrade the sidecar")
}
