package resethook

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

func TestIsInUnit_KnowsOnlyTheSidecarsUnit(t *testing.T) {
	t.Parallel()
	for cgroups, want := range map[string]bool{
		"0::/system.slice/forgeyard-sidecar.service\n":                      true,
		"2:cpu:/\n1:name=systemd:/system.slice/forgeyard-sidecar.service\n": true,
		"0::/system.slice/forgeyard-sidecar.service/delegated\n":            true,
		"0::/system.slice/my-forgeyard-sidecar.service\n":                   false,
		"0::/user.slice/user-1000.slice/session-3.scope\n":                  false,
		"": false,
	} {
		require.Equal(t, want, isInUnit(cgroups), cgroups)
	}
}

func TestHidesDevicesOrHomes_FindsEachHalfOfTheSandbox(t *testing.T) {
	t.Parallel()
	for mounts, want := range map[string]bool{
		"91 60 0:52 / /dev ro,nosuid,noexec shared:40 - tmpfs tmpfs rw,mode=755\n":                true,
		"95 60 0:24 /systemd/inaccessible/dir /home ro,nosuid,nodev shared:44 - tmpfs tmpfs rw\n": true,
		"23 60 0:5 / /dev rw,nosuid shared:2 - devtmpfs udev rw,mode=755\n":                       false,
		"60 1 179:2 / / ro - ext4 /dev/root ro\n61 60 179:3 / /home ro - ext4 /dev/sda3 ro\n":     false,
		"\n": false,
	} {
		require.Equal(t, want, hidesDevicesOrHomes(mounts), mounts)
	}
}

// The authority rejects a longer note.
func TestSandboxAdvice_FitsBesideTheLongestLine(t *testing.T) {
	t.Parallel()
	var out tailBuffer
	_, err := out.Write([]byte(strings.Repeat("x", maxOutput)))
	require.NoError(t, err)
	timed, cancel := context.WithCancelCause(t.Context())
	cancel(errTimeout)
	r := toResetResult(t.Context(), timed, Hook{Timeout: 1000*time.Hour - 1}, errStillRuns, out.lastLine())
	require.LessOrEqual(t, len(r.Note+sandboxAdvice), lease.MaxReason)
}
