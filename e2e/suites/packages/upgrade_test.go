package packages_test

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/released"
)

// The jobs keep the Action of the previous release, as workflows that have pinned it do.
func TestUpgrade_KeepsTheJobsOfThePreviousPackages(t *testing.T) {
	requireSystemd(t, "sshd", "node")
	previous, err := released.Previous("../../..")
	require.NoError(t, err)
	previousDist, err := previous.Packages() // first, because the build may need the network
	require.NoError(t, err)
	if !rerunInNamespaces(t) {
		return
	}
	f := startFleet(t, previousDist, previousDist+"/github-action")
	ownersBefore := f.first.runScript(listOwners)
	stubborn := f.startWork(byAction, newScope("custom"), stubbornWork)

	f.requireJobsOutlast(func() {
		f.installPackages(distDir(t))
		f.first.runScript("systemctl reload forgeyard-sidecar") // the former process under the new unit
		f.authority.runScript("systemctl restart forgeyard-authority")
		f.runOnRunners("systemctl restart forgeyard-sidecar")
	})
	require.NotContains(t, f.authority.runScript("forgeyard nodes"), "v"+previous.Version)
	require.Equal(t, "ci:ci 700\nroot:forgeyard 640\nci\n", f.first.runScript(listOwners))
	stubborn.requireStopAtForceRelease()
	f.startWork(byAction, newScope("custom"), stubbornWork).requireStopAtForceRelease()

	f.requireJobsOutlast(func() {
		f.installPackages(previousDist)
		f.runOnRunners("systemctl restart forgeyard-sidecar")
		f.authority.runScript("systemctl restart forgeyard-authority")
	})
	require.Equal(t, 2, strings.Count(f.authority.runScript("forgeyard nodes"), "v"+previous.Version))
	require.Equal(t, ownersBefore, f.first.runScript(listOwners))
}

// listOwners prints who may use the sidecar's data and its configuration, and then the users of the files in that data.
const listOwners = `stat -c '%U:%G %a' /var/lib/forgeyard-sidecar /etc/forgeyard/sidecar.yaml
find /var/lib/forgeyard-sidecar -ignore_readdir_race -printf '%u\n' | sort -u`

// installPackages restarts nothing.
func (f fleet) installPackages(dist string) {
	f.Helper()
	for _, machine := range []container{f.authority, f.first, f.second} {
		require.NoError(f, os.Mkdir(machine.path("opt/packages"), 0o755))
		runProgram(f.T, "cp", append(findDebianPackagesIn(f.T, dist), machine.path("opt/packages"))...)
		machine.runScript("dpkg --force-unsafe-io --install /opt/packages/*.deb; rm -r /opt/packages")
	}
}
