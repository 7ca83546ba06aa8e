package hotrestart

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestASocketOfAnotherConfigurationIsNotUsed(t *testing.T) {
	t.Parallel()
	at := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 7411}
	for configured, want := range map[string]bool{
		"127.0.0.1:0": true, "127.0.0.1:7411": true, "127.0.0.1:7412": false, "127.0.0.2:7411": false, "[::1]:7411": false, "nonsense": false,
	} {
		require.Equal(t, want, addressMatches(configured, at), configured)
	}
	require.False(t, addressMatches("127.0.0.1:0", &net.UnixAddr{Name: "/x"}))
}
