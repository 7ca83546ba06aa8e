package dashboard_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func TestUndrain_IsWrittenFromWhatWasStored(t *testing.T) {
	t.Parallel()
	const board = "acme/device:board-1"
	s := startStack(t, cluster.Serving{})
	s.mustRun("drain", board, "--cause", "unhealthy", "--reason", "no console")
	first, second := s.signInAs("oncall-1"), s.signInAs("oncall-2")
	firstForm := first.click(first.waitForText(scopePage(board), "Undrain"), "Undrain")
	secondForm := second.click(second.waitForText(scopePage(board), "Undrain"), "Undrain")

	result := first.press(firstForm, "Lift the drain", "reason", "new cable").Text()
	require.Contains(t, result, board)
	require.NotContains(t, result, "warning")
	result = second.press(secondForm, "Lift the drain", "reason", "it works").Text()
	require.Regexp(t, `Nothing was changed\..*oncall-1.*new cable`, result)
	code, log := s.RunAsOperator("undrain", board, "--reason", "again")
	require.NotZero(t, code)
	require.Regexp(t, `nothing was changed.*oncall-1`, log)
}

func TestUndrain_SaysThatAQuarantineStays(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	failingHook := cluster.Cleaning{Match: broken, Command: []string{"false"}, Timeout: time.Hour}
	node := s.startSidecar(cluster.SidecarConfig{Node: "node-a", Session: steadySession(), Cleaning: []cluster.Cleaning{failingHook}})
	s.killJobDuringWrite(node, "deployment:dead", broken)
	s.waitForOutput("quarantined", "blocked")
	s.mustRun("drain", broken, "--cause", "unhealthy", "--reason", "no console")
	v := s.signInAs("oncall-1")

	form := v.click(v.waitForText(scopePage(broken), "Undrain"), "Undrain")
	require.Contains(t, form.Text(), "Scopes that stay quarantined "+broken)
	require.Contains(t, v.press(form, "Lift the drain", "reason", "new cable").Text(), broken+" stays quarantined")
}
