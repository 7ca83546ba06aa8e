package confine_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// setUpResolved unpacks the packages in $0, and sets the machine up as Ubuntu and Fedora do.
const setUpResolved = `for package in "$0"/*.deb; do dpkg-deb -x "$package" /run/resolved; done
for folder in /run/resolved/usr/lib /run/resolved/lib; do
	[ ! -d "$folder" ] || cp -a "$folder/." /usr/lib/
done
ldconfig
id systemd-resolve || useradd --system systemd-resolve
mkdir -p /run/systemd
printf '[Resolve]\nDNS=192.0.2.53\nDomains=shop.test\nLLMNR=no\nMulticastDNS=no\n' >/etc/systemd/resolved.conf
printf 'nameserver 127.0.0.53\nsearch shop.test\n' >/etc/resolv.conf
sed -i 's/^hosts:.*/hosts: files resolve [!UNAVAIL=return] dns/' /etc/nsswitch.conf`

func findResolvedPackages(t *testing.T) string {
	cache, err := os.UserCacheDir()
	require.NoError(t, err)
	folder := filepath.Join(cache, "forgeyard-resolved")
	if _, err := os.Stat(folder); err != nil {
		skipUnlessCI(t, "the packages of systemd-resolved")
	}
	return folder
}

func TestResolverDaemons_Nscd(t *testing.T) {
	m := enterMachine(t, []string{"nscd", "dig", "busybox", "node"})
	if m == nil {
		return
	}
	m.run("mkdir", "-p", "/run/nscd", "/var/cache/nscd")
	nscd := m.start(cluster.Command{Name: "nscd", Path: "nscd", Args: []string{"--foreground"}})
	m.awaitSuccess(nscd, "nscd", "--statistics")
	m.compareLookups()
}

func TestResolverDaemons_SystemdResolved(t *testing.T) {
	packages := findResolvedPackages(t)
	m := enterMachine(t, []string{"dig", "busybox", "node"})
	if m == nil {
		return
	}
	m.startResolved(packages)
	m.compareLookups()
}

// systemd-resolved responds to both names with an error, and not with a denial.
func TestResolverDaemons_UnknownNameClosesNoPort(t *testing.T) {
	packages := findResolvedPackages(t)
	m := enterMachine(t, nil)
	if m == nil {
		return
	}
	m.startResolved(packages)
	for i, host := range []string{"board7", "board7.local"} {
		provider := fmt.Sprintf(`{name: board%d, url: "tcp://%s:22", scopes: ["acme/device:board7"]}`, i, host)
		m.run("sed", "-i", `/^providers:/a\  - `+provider, sidecarConfig)
	}
	// After a reload, the sidecar would use the former resolv.conf for up to 5 s.
	require.NoError(t, m.sidecar.Stop())
	m.startSidecar()

	got, log := m.runScript(t, m.confineCommand(), "ssh -o HostKeyAlias=web1 192.0.2.10 true")
	require.Zero(t, got.exitCode, got.output+log)
	m.awaitLog(m.sidecar, "the host of a provider does not exist")
}

func (m *machine) startResolved(packages string) {
	m.run("sh", "-ec", setUpResolved, packages)
	resolved := m.start(cluster.Command{Name: "resolved", Path: "env", Args: []string{"SYSTEMD_LOG_TARGET=console", "/usr/lib/systemd/systemd-resolved"}})
	m.awaitSuccess(resolved, "getent", "-s", "resolve", "hosts", "web1")
}

// compareLookups also checks that the sidecar learns the name which the daemon has resolved.
func (m *machine) compareLookups() {
	for _, in := range []setting{asRoot(), asUser()} {
		m.compare(in, listLookupRows())
		_, log := m.runScript(m.t, slices.Concat(in.wrapper, m.confineCommand("-v")), "curl -sS db:8080")
		require.Contains(m.t, log, "reached db.shop.test:8080")
	}
}
