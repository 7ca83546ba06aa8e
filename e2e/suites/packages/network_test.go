package packages_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const bridge = "br0"

// network is a bridge in the network namespace of the test. Nothing leads out of it.
type network struct {
	*testing.T
	names []string // of its machines, each also below example.com
	key   string   // of all users and all servers of ssh
	// dist has the packages that a new machine gets.
	dist string
}

// newNetwork prepares a network for machines of these names. The test must be alone.
func newNetwork(t *testing.T, names ...string) network {
	t.Helper()
	n := network{T: t, names: names, key: filepath.Join(t.TempDir(), "key"), dist: distDir(t)}
	runProgram(t, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", n.key)
	runProgram(t, "ip", "link", "add", bridge, "up", "type", "bridge")
	return n
}

func (n network) addressOf(name string) string {
	require.Contains(n, n.names, name)
	return fmt.Sprintf("10.74.0.%d", slices.Index(n.names, name)+1)
}

// bootMachine starts a container with the Debian packages, and the users of testdata/network/prepare.sh.
func (n network) bootMachine(name string) container {
	n.Helper()
	root := copyOfThisMachine(n.T)
	files := filepath.Join(root, "opt/network")
	require.NoError(n, os.CopyFS(files, os.DirFS("testdata/network")))
	runProgram(n.T, "cp", append(findDebianPackagesIn(n.T, n.dist), n.key, n.key+".pub", files)...)
	hosts := []string{"127.0.0.1 localhost"}
	for _, each := range n.names {
		hosts = append(hosts, fmt.Sprintf("%s %s.example.com %[2]s", n.addressOf(each), each))
	}
	require.NoError(n, os.WriteFile(filepath.Join(root, "etc/hosts"), []byte(strings.Join(hosts, "\n")+"\n"), 0o644))

	machine := bootContainer(n.T, root, name)
	runProgram(n.T, "ip", "link", "add", name, "up", "master", bridge, "type", "veth", "peer", "name", "eth0", "netns", machine.leader)
	machine.runScript("ip address add " + n.addressOf(name) + "/24 dev eth0; ip link set eth0 up; /opt/network/prepare.sh")
	return machine
}

// startSSHServer returns when sshd listens.
func (c container) startSSHServer() {
	c.Helper()
	c.runScript("systemd-run --unit test-sshd --property Type=notify /usr/sbin/sshd -D -f /opt/network/sshd_config; ssh localhost true")
}

// writeScript saves an executable file in the home directory of the user.
func (c container) writeScript(name, text string) {
	c.Helper()
	c.runScript(fmt.Sprintf("cat >%s <<'END_OF_FILE'\n%s\nEND_OF_FILE\nchmod +x %[1]s", name, text))
}
