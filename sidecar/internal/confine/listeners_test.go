//go:build linux

package confine

import (
	"errors"
	"net"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestListListeners_FindsBothFamilies(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ network, address string }{{"tcp4", "127.0.0.1:0"}, {"tcp6", "[::1]:0"}, {"tcp6", "[::]:0"}, {"tcp", "[::]:0"}} {
		t.Run(c.network+" "+c.address, func(t *testing.T) {
			t.Parallel()
			var cfg net.ListenConfig
			cfg.SetMultipathTCP(false)
			l, err := cfg.Listen(t.Context(), c.network, c.address)
			if errors.Is(err, unix.EAFNOSUPPORT) || errors.Is(err, unix.EADDRNOTAVAIL) {
				t.Skip("this machine has no IPv6")
			}
			require.NoError(t, err)
			defer l.Close()
			if c.network == "tcp" && l.Addr().(*net.TCPAddr).IP.To4() != nil {
				t.Skip("this machine has no IPv6, so Go listens on IPv4 only")
			}
			fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
			require.NoError(t, err)
			diag := diagSocket{file: os.NewFile(uintptr(fd), "diag")}
			defer diag.file.Close()

			found, err := diag.listListeners()
			require.NoError(t, err)
			require.Contains(t, found, jobListener{at: toPlainAddress(l.Addr()), network: c.network, uid: os.Geteuid()})
		})
	}
}
