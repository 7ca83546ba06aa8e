package firststeps_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/ownnet"
	"github.com/forgeyard/concurrency/shared/host/defaultpath"
)

// newMachineOwner returns a newcomer who may change /etc and /run. Call it after ownnet.Enter.
func newMachineOwner(t *testing.T) *newcomer {
	t.Helper()
	ownnet.CoverFolders(t, "etc")
	require.NoError(t, os.RemoveAll("/etc/forgeyard"))
	return newNewcomer(t)
}

func TestDev_DoesNotStandInForATeam(t *testing.T) {
	t.Parallel()
	if !ownnet.Enter(t) {
		return
	}
	n, s := newMachineOwner(t), startService(t)
	client, err := filepath.Abs("../../../sidecar/client/python")
	require.NoError(t, err)
	findInPython := defaultpath.CommandLine("env", "PYTHONPATH="+client, "python3", "-B", "-c", "import forgeyard; print(forgeyard._find_socket())")
	n.startDev(s)

	for _, file := range []string{"/etc/forgeyard/join.token", filepath.Join(n.home, defaultpath.UserConfig)} {
		require.NotContains(t, n.requireSuccess(findInPython), defaultpath.UnitSocket)
		n.requireSuccess(defaultpath.CommandLine("install", "-D", "/dev/null", file))

		n.requireFailure(deploy, defaultpath.UnitSocket)
		n.requireFailure(`forgeyard acquire --scope acme/environment:prod --for 1m`, defaultpath.UnitSocket)
		n.requireFailure(`forgeyard leases`, defaultpath.UserConfig)
		require.Contains(t, n.requireSuccess(findInPython), defaultpath.UnitSocket)

		export := n.requireFailure(dev, "use it after this line:")
		n.requireSuccess(export + "; forgeyard leases && " + deploy)
		require.NoError(t, os.Remove(file))
	}
	require.Len(t, s.puts, 2, "only the runs that have named dev")
}

func TestDev_SaysHowToNameItBesideAUnit(t *testing.T) {
	t.Parallel()
	if !ownnet.Enter(t) {
		return
	}
	n, s := newMachineOwner(t), startService(t)
	n.requireSuccess("install -D /dev/null /etc/forgeyard/join.token")
	screen, next := n.openTerminal(dev + " --provider plans=" + s.url)
	n.requireFailure(deploy, "systemctl status forgeyard-sidecar")
	n.requireSuccess(replaceConfinement(next))
	n.requireSuccess(screen.waitForText(`(?m)^  (export .*)\n`) + "; forgeyard leases")
}

func TestDaemons_FindTheInstalledConfiguration(t *testing.T) {
	t.Parallel()
	if !ownnet.Enter(t) {
		return
	}
	n := newMachineOwner(t)
	n.requireSuccess("forgeyard-authority init --data-dir data --host localhost --user root")
	for _, command := range []string{"check-config", "migrate", "backup copy.db", "ca show", "ca renew-server --host new.example.com"} {
		require.Contains(t, n.requireSuccess("forgeyard-authority "+command), "Using /etc/forgeyard/authority.yaml\n")
	}
	require.NotContains(t, n.requireSuccess("forgeyard-authority check-config --scope acme/environment:prod"), "default policies")

	n.requireFailure("forgeyard-authority recover -c '' --reason test", "no configuration")
	n.requireFailure("forgeyard-authority ca rotate --data-dir ''", "must name the configuration")
	n.requireFailure("FORGEYARD_AUTHORITY_LOG_LEVEL=warn forgeyard-authority migrate", "Not using /etc/forgeyard/authority.yaml")

	n.startInTerminal("forgeyard-authority serve").waitForText("Using /etc/forgeyard/authority.yaml")
	n.requireSuccess("echo 'misspelt: 1' >/etc/forgeyard/sidecar.yaml")
	n.requireFailure("forgeyard-sidecar run", "misspelt")
}
