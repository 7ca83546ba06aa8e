package stoprule

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestProgress_AdmitsOneTerm(t *testing.T) {
	t.Parallel()
	var p Progress
	require.True(t, p.AdmitSignal(syscall.SIGINT))
	require.True(t, p.AdmitSignal(syscall.SIGTERM))
	require.True(t, p.AdmitSignal(syscall.SIGINT))
	require.False(t, p.AdmitSignal(syscall.SIGTERM))
}

func TestProgress_AsksForKillAtTheSecondCancelOfAWait(t *testing.T) {
	t.Parallel()
	var p Progress
	p.CountCancel()
	p.BeginWait()
	p.CountCancel()
	require.False(t, p.IsKillAsked())
	p.CountCancel()
	require.True(t, p.IsKillAsked())
}
