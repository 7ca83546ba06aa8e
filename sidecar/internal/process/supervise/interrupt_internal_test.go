package supervise

import (
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTakeLateInterrupt_FindsINTBehindAnotherSignal(t *testing.T) {
	t.Parallel()
	signals := make(chan os.Signal, 2)
	signals <- syscall.SIGHUP
	signals <- syscall.SIGINT
	require.True(t, takeLateInterrupt(signals))
	require.False(t, takeLateInterrupt(signals))
}
