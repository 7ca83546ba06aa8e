package packages_test

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

const (
	removeCapabilities = "setcap -r /usr/bin/forgeyard-enter"
	removeProfile      = "rm /etc/apparmor.d/forgeyard"

	installDeb     = "dpkg --install /mnt/dist/forgeyard_*_$(dpkg --print-architecture).deb"
	installRPM     = "rpm --upgrade --replacepkgs --nodeps /mnt/dist/forgeyard-[0-9]*.$(uname -m).rpm"
	installByMake  = "make -C /mnt/checkout --assume-old=build install"
	unpackDeb      = "dpkg --unpack /mnt/dist/forgeyard_*_$(dpkg --print-architecture).deb"
	installDebOf09 = `dpkg-deb --raw-extract /mnt/dist/forgeyard_*_$(dpkg --print-architecture).deb /tmp/old
		rm -f /tmp/old/DEBIAN/preinst
		install /mnt/checkout/e2e/suites/packages/testdata/command-0.9/postinst /tmp/old/DEBIAN/
		sed -i 's/^Version:.*/Version: 0.9.0~/' /tmp/old/DEBIAN/control
		dpkg-deb --build -Znone /tmp/old /tmp/old.deb
		dpkg --install /tmp/old.deb`

	// cleanMachine removes this machine's own installation, and the slow trigger for man pages.
	cleanMachine = "rm -rf /usr/bin/forgeyard* /etc/apparmor.d /var/lib/forgeyard-setup /var/lib/dpkg/triggers/File\n"

	// restrictUserNamespaces plays Ubuntu 24.04.
	restrictUserNamespaces = `mount -t tmpfs none /proc/sys/kernel
		echo 1 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
		install -D /dev/null /etc/apparmor.d/abi/4.0
		ln -sf /bin/true /usr/sbin/apparmor_parser`
)

// privileges are what the package of the command gives to every user.
type privileges struct{ hasCapabilities, hasProfile bool }

func TestUpgrade_RestoresNoPrivilegeThatWasRemoved(t *testing.T) {
	dist := distDir(t)
	exectest.NeedPrograms(t, "rpm")
	if !rerunInNamespaces(t) {
		return
	}
	const ubuntu = restrictUserNamespaces
	both := privileges{hasCapabilities: true, hasProfile: true}
	for name, tc := range map[string]struct {
		steps []string
		want  privileges
	}{
		"first installation":   {[]string{ubuntu, installDeb}, both},
		"upgrade":              {[]string{ubuntu, installDeb, installDeb}, both},
		"without capabilities": {[]string{ubuntu, installDeb, removeCapabilities, installDeb, installDeb}, privileges{hasProfile: true}},
		"without profile":      {[]string{ubuntu, installDeb, removeProfile, installDeb, installDeb}, privileges{hasCapabilities: true}},
		"reconfigured":         {[]string{ubuntu, installDeb, removeCapabilities, removeProfile, "dpkg-reconfigure forgeyard"}, privileges{}},
		"interrupted upgrade":  {[]string{ubuntu, installDeb, unpackDeb, installDeb}, both},
		"removed in between":   {[]string{ubuntu, installDeb, removeCapabilities, removeProfile, "dpkg --remove forgeyard", installDeb}, both},
		"setcap comes later":   {[]string{ubuntu, "mv /usr/sbin/[gs]etcap /tmp", installDeb, "mv /tmp/[gs]etcap /usr/sbin", installDeb}, both},
		"restriction is new":   {[]string{installDeb, ubuntu, installDeb}, both},

		"from 0.9":               {[]string{ubuntu, installDebOf09, installDeb}, both},
		"from 0.9, without both": {[]string{ubuntu, installDebOf09, removeCapabilities, removeProfile, installDeb, installDeb}, privileges{}},

		"rpm":                       {[]string{ubuntu, installRPM, installRPM}, privileges{hasCapabilities: true}},
		"rpm, without capabilities": {[]string{ubuntu, installRPM, removeCapabilities, installRPM}, privileges{}},

		"make":               {[]string{ubuntu, installByMake, installByMake}, both},
		"make, without both": {[]string{ubuntu, installByMake, removeCapabilities, removeProfile, installByMake}, privileges{}},
	} {
		t.Run(name, func(t *testing.T) {
			root := copyOfThisMachine(t)
			bindFolder(t, dist, root+"/mnt/dist")
			bindFolder(t, "../../..", root+"/mnt/checkout")

			t.Log(runProgram(t, "chroot", root, "sh", "-ec", cleanMachine+strings.Join(tc.steps, "\n")))

			_, err := os.Stat(root + "/etc/apparmor.d/forgeyard")
			capabilities := runProgram(t, "getcap", root+"/usr/bin/forgeyard-enter")
			require.Equal(t, tc.want, privileges{hasCapabilities: strings.Contains(capabilities, "cap_sys_admin"), hasProfile: err == nil})
		})
	}
}

func bindFolder(t *testing.T, folder, at string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(at, 0o755))
	require.NoError(t, syscall.Mount(folder, at, "", syscall.MS_BIND, ""))
}
