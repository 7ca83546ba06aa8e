package witness_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/witness"
)

const (
	driverFile  = "sys/class/rtc/rtc0/name"
	secondsFile = "sys/class/rtc/rtc0/since_epoch"
	guestCPU    = "processor\t: 0\nflags\t\t: fpu hypervisor lahf_lm\n"
)

func writeFiles(t *testing.T, root string, files map[string]string) {
	for name, text := range files {
		path := filepath.Join(root, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	}
}

func TestOpenHardwareClock_TakesOnlyTheClockOfAGuest(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		driver, cpu string
		isWitness   bool
	}{
		"x86 guest":             {"rtc_cmos 00:05\n", guestCPU, true},
		"ARM guest":             {"rtc-pl031 9010000.pl031\n", "Features\t: fp asimd\n", true},
		"x86 bare metal":        {"rtc_cmos 00:01\n", "model name\t: no hypervisor\nflags\t\t: fpu vmx\n", false},
		"clock on a slow bus":   {"rtc-ds1307 1-0068\n", guestCPU, false},
		"guest without a clock": {"", guestCPU, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			root := t.TempDir()
			writeFiles(t, root, map[string]string{"proc/cpuinfo": tc.cpu})
			if tc.driver != "" {
				writeFiles(t, root, map[string]string{driverFile: tc.driver, secondsFile: "1\n"})
			}
			read, closeClock, err := witness.OpenHardwareClock(root)
			defer closeClock()
			require.NoError(t, err)
			require.Equal(t, tc.isWitness, read != nil)
		})
	}
}

func TestOpenHardwareClock_ReadsTheFileAnewEachTime(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	writeFiles(t, root, map[string]string{"proc/cpuinfo": guestCPU, driverFile: "rtc_cmos 00:05\n"})
	_, _, err := witness.OpenHardwareClock(root)
	require.ErrorContains(t, err, secondsFile)

	writeFiles(t, root, map[string]string{secondsFile: "\n"})
	read, closeClock, err := witness.OpenHardwareClock(root)
	require.NoError(t, err)
	defer closeClock()
	_, err = read()
	require.Error(t, err)

	writeFiles(t, root, map[string]string{secondsFile: "1799053200\n"})
	seconds, err := read()
	require.NoError(t, err)
	require.EqualValues(t, 1799053200, seconds)
}
