package ports

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// resolveInTable knows three serial ports, and other spellings of the first two.
func resolveInTable(path string) (port, bool) {
	files := map[string]string{"/by-id/a": "/usb0", "/usb0": "/usb0", "/by-id/b": "/usb1", "/usb1": "/usb1", "/usb2": "/usb2"}
	file, isPort := files[path]
	if !isPort {
		return port{}, false
	}
	return port{label: path, file: file, number: deviceNumber{major: 188, minor: uint32(file[len(file)-1])}}, true
}

func TestListForeign_FollowsTheRule(t *testing.T) {
	t.Parallel()
	type devices = map[string][]string
	for name, c := range map[string]struct {
		devices      devices
		own, foreign []string
	}{
		"links are resolved":        {devices: devices{"a": {"/by-id/a"}, "b": {"/usb1"}}, foreign: []string{"/usb0", "/usb1"}},
		"own port":                  {devices: devices{"a": {"/by-id/a"}, "b": {"/usb1"}}, own: []string{"/by-id/a"}, foreign: []string{"/usb1"}},
		"own port under a new name": {devices: devices{"renamed": {"/by-id/a"}}, own: []string{"/usb0"}},
		"one device with two names": {devices: devices{"a": {"/by-id/a", "/usb0"}}, foreign: []string{"/usb0"}},
		"shared path":               {devices: devices{"a": {"/usb0", "/usb2"}, "b": {"/usb2"}}, foreign: []string{"/usb0"}},
		"shared in two spellings":   {devices: devices{"a": {"/by-id/b"}, "b": {"/usb1"}}},
		"absent":                    {devices: devices{"a": {"/by-id/gone"}}},
	} {
		require.Equal(t, c.foreign, resolver(resolveInTable).listForeign(c.devices, c.own), name)
	}
}

func TestDropSharedPaths_ComparesAbsentPortsByText(t *testing.T) {
	t.Parallel()
	exclusive := resolver(resolveInTable).dropSharedPaths(map[string][]string{"a": {"/gone/relay", "/gone/a"}, "b": {"/gone//relay"}})
	require.Equal(t, map[string][]string{"a": {"/gone/a"}, "b": {}}, exclusive)
}

func TestMayNamePort_RejectsWhatEveryProcessShares(t *testing.T) {
	t.Parallel()
	link := filepath.Join(t.TempDir(), "log")
	require.NoError(t, os.Symlink(os.DevNull, link))
	for _, path := range []string{os.DevNull, "/dev/urandom", "/dev/zero", "/dev/tty", "/dev/ptmx", "/dev/stdin", "/dev", os.Args[0], link} {
		require.False(t, MayNamePort(path), path)
	}
	require.True(t, MayNamePort("/dev/serial/by-id/unplugged"))
	require.False(t, deviceNumber{major: miscMajor, minor: 232}.leadsToOneDevice(), "kvm")
	require.True(t, deviceNumber{major: terminalMajor, minor: 64}.leadsToOneDevice(), "ttyS0")
}
