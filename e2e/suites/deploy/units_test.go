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
		text, err := os.ReadFile("../../../deploy/systemd/forgeyard-" + name + ".service")
		require.NoError(t, err)
		require.Contains(t, string(text), "\nStartLimitIntervalSec=0\n", name)
		require.Contains(t, string(text), "\nRestart=always\n", name)
	}
}

// systemd stops units in the opposite order of their start (systemd.unit(5), "Before=, After=").
func TestTheSidecarStopsAfterRunnersAndBeforeTheAuthority(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../../deploy/systemd/forgeyard-sidecar.service")
	require.NoError(t, err)
	require.Regexp(t, `(?m)^After=network-online.target forgeyard-authority.service$`, string(text))
	require.Regexp(t, `(?m)^Before=gitlab-runner.service buildkite-agent.service jenkins.service$`, string(text))
}

// `systemctl start` must not return before the next command can work.
func TestTheUnitsWaitForReadinessAndNeedOnlyAShell(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"authority", "sidecar"} {
		text, err := os.ReadFile("../../../deploy/systemd/forgeyard-" + name + ".service")
		require.NoError(t, err)
		require.Contains(t, string(text), "\nType=notify\n", name)
		for _, program := range regexp.MustCompile(`(?m)^Exec\w+=(\S+)`).FindAllStringSubmatch(string(text), -1) {
			require.Contains(t, []string{"/usr/bin/forgeyard-" + name, "/bin/sh"}, program[1])
		}
	}
}
