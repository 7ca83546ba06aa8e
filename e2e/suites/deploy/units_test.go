package deploy_test

import (
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

// While a database fails over, a daemon can end many times within seconds. systemd must not
// give it up, and not take any end for a wanted one.
func TestTheUnitsKeepTrying(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"authority", "sidecar"} {
		text := readUnit(t, "forgeyard-"+name+".service")
		require.Contains(t, text, "\nStartLimitIntervalSec=0\n", name)
		require.Contains(t, text, "\nRestart=always\n", name)
	}
}

// systemd stops units in the opposite order of their start (systemd.unit(5), "Before=, After=").
func TestTheSidecarStopsAfterRunnersAndBeforeTheAuthority(t *testing.T) {
	t.Parallel()
	text := readUnit(t, "forgeyard-sidecar.service")
	require.Regexp(t, `(?m)^After=network-online.target forgeyard-authority.service$`, text)
	require.Regexp(t, `(?m)^Before=gitlab-runner.service buildkite-agent.service jenkins.service$`, text)
}

// `systemctl start` must not return before the next command can work.
func TestTheUnitsWaitForReadinessAndNeedOnlyAShell(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"authority", "sidecar"} {
		text := readUnit(t, "forgeyard-"+name+".service")
		require.Contains(t, text, "\nType=notify\n", name)
		for _, program := range regexp.MustCompile(`(?m)^Exec\w+=(\S+)`).FindAllStringSubmatch(text, -1) {
			require.Contains(t, []string{"/usr/bin/forgeyard-" + name, "/bin/sh", "+/bin/sh"}, program[1])
		}
	}
}

func readUnit(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("../../../deploy/systemd/" + name)
	require.NoError(t, err)
	return string(text)
}
