package watchdog

import (
	"testing"
	"time"
	"unsafe"

	"github.com/stretchr/testify/require"
)

// `make test-arm` runs this with 32 bits. The other tests start programs, which qemu-user cannot do.
func TestTheKernelAcceptsAKillTimer(t *testing.T) {
	require.EqualValues(t, 64, unsafe.Sizeof(sigevent{}))
	timer, err := newKillTimer()
	require.NoError(t, err)
	require.NoError(t, timer.armIn(time.Hour))
	require.NoError(t, timer.armIn(0))
}
