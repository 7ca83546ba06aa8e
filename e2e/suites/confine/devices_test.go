package confine_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// listBoards appends an inventory to the configuration $0. The node of this machine has its host name.
const listBoards = `cat >>"$0" <<END
devices:
  - {scope: "acme/device:usb", labels: {model: usb}, nodes: ["$(hostname)"]}
  - {scope: "acme/device:rack", labels: {model: rack}}
  - {scope: "acme/device:shelf", labels: {model: shelf}, nodes: ["$(hostname)*"]}
END`

func TestDefaultFence_OnDevices(t *testing.T) {
	m := enterBareMachine(t, nil)
	if m == nil {
		return
	}
	m.run("forgeyard-authority", "init", "--user", "root")
	m.run("sh", "-ec", listBoards, authorityConfig)
	m.startAuthority()
	m.joinSidecar(nil)
	runOn := func(flags string) []string {
		return slices.Concat(asUser().wrapper, []string{"forgeyard", "run", "--wait", "1m"}, strings.Fields(flags), []string{"--"})
	}
	const script = "curl -sSf -o /dev/null -d v41 api && readlink /proc/self/ns/net"
	networkOfMachine := m.run("readlink", machineNetwork) + "\n"

	for flags, isFenced := range map[string]bool{
		"--scope acme/device:usb":                               false,
		"--any model=usb":                                       false,
		"--scope acme/device:usb --scope acme/custom:report":    false,
		"--scope acme/device:rack --lock-only":                  false,
		"--scope acme/device:rack":                              true,
		"--any model=rack":                                      true,
		"--scope acme/device:shelf":                             true,
		"--any model=usb --any model=rack":                      true,
		"--scope acme/device:usb --scope acme/environment:prod": true,
	} {
		t.Run(flags, func(t *testing.T) {
			job, log := m.runScript(t, runOn(flags), script)
			require.Zero(t, job.exitCode, log)
			require.Equal(t, isFenced, job.output != networkOfMachine, job.output)
			require.Empty(t, log)
		})
	}

	t.Run("without the means for a fence", func(t *testing.T) {
		m.run("setcap", "-r", "/usr/bin/forgeyard-enter")
		refused, log := m.runScript(t, runOn("--scope acme/device:rack"), script)
		require.Equal(t, result{exitCode: exitRefused}, refused, log)
		require.Regexp(t, "forgeyard-enter is missing.*`nodes`.*--lock-only", log)
		m.run("forgeyard", "run", "--scope", "acme/device:rack", "--", "true")

		tied, log := m.runScript(t, runOn("--scope acme/device:usb"), script)
		require.Equal(t, networkOfMachine, tied.output, log)
	})
}
