package clients_test

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/dns/dnsmessage"

	"github.com/forgeyard/concurrency/e2e/internal/ownnet"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

const (
	// serverNetwork is the namespace of the servers.
	serverNetwork = "/run/netns/servers"
	serverAddress = "203.0.113.2"
)

// ownSystem gives the test a network with one other machine. ssh finds its files by the home in /etc/passwd.
const ownSystem = `rm -f /etc/resolv.conf /etc/hosts /etc/nsswitch.conf
echo "nameserver ` + serverAddress + `" >/etc/resolv.conf
echo "127.0.0.1 localhost $(uname -n)" >/etc/hosts
printf 'passwd: files\ngroup: files\nshadow: files\nhosts: files dns\n' >/etc/nsswitch.conf
sed -i "s|^root:.*|root:x:0:0:root:$HOME:/bin/sh|" /etc/passwd

ip netns add servers
ip link add jobs type veth peer name servers netns servers
ip address add 203.0.113.1/24 dev jobs
ip link set jobs up
ip -n servers address add ` + serverAddress + `/24 dev servers
ip -n servers link set servers up
ip -n servers link set lo up`

// machine runs the jobs. It has the keys and files of a team that deploys without Forgeyard.
type machine struct {
	*site
	api    *gateway
	states *stateBackend
	uid    uint32 // of the jobs, and their group
}

// enterMachine runs the test again in namespaces of its own. It returns nil in the outer process.
func enterMachine(t *testing.T) *machine {
	t.Helper()
	requirePrograms(t, false, "ip", "nsenter", "setpriv", "useradd", "ssh", "scp", "/usr/sbin/sshd", "rsync", "git", "ansible-playbook", "psql",
		"kubectl", "helm", "kube-apiserver", "etcd", "rclone", "minio", "tofu", "curl", "node")
	if !ownnet.Enter(t) {
		return nil
	}
	examples, err := filepath.Abs(scriptExamples)
	require.NoError(t, err)
	m := &machine{site: newSite(t)}
	ownnet.CoverFolders(t, "etc", "srv", "usr", "var")
	m.runShell(ownSystem)
	m.serveNames()
	m.startServers()
	m.runShell("cp -R '" + examples + "/.' .")
	m.prepareTools()
	return m
}

// writeFile makes an executable file in the folder of the jobs.
func (m *machine) writeFile(name, text string) {
	m.t.Helper()
	path := filepath.Join(m.work, name)
	require.NoError(m.t, os.MkdirAll(filepath.Dir(path), 0o755))
	exectest.Write(m.t, path, []byte(text))
}

// forSubtest returns the same machine for a subtest.
func (m *machine) forSubtest(t *testing.T) *machine {
	s, other := *m.site, *m
	s.t, other.site = t, &s
	return &other
}

// addUser gives the user ci the id $uid, and a copy of the team's files. It lets that user pass the folders above
// the checkout, which has some of the tools.
const addUser = `cp -a . /srv/ci
chown -R "$uid:$uid" /srv/ci
echo "ci:x:$uid:$uid::/srv/ci:/bin/sh" >>/etc/passwd
folder=
for name in $(echo "$checkout" | tr / ' '); do
	folder=$folder/$name
	[ -z "$(find "$folder/" -maxdepth 0 -perm -o+x)" ] || continue
	mkdir -p "/run/opened$folder/.changes" "/run/opened$folder/.work"
	mount -t overlay overlay -o "lowerdir=$folder,upperdir=/run/opened$folder/.changes,workdir=/run/opened$folder/.work" "$folder"
done`

// forOrdinaryUser returns the same machine with jobs that do not run as root.
func (m *machine) forOrdinaryUser(t *testing.T) *machine {
	checkout, err := filepath.Abs("../../..")
	require.NoError(t, err)
	user := m.forSubtest(t)
	user.uid = 4711
	user.runShell(fmt.Sprintf("uid=%d checkout=%s\n%s", user.uid, checkout, addUser))
	user.work = "/srv/ci"
	user.env = append(slices.Clip(user.env), "HOME="+user.work)
	return user
}

// installPackage puts the programs into /usr/bin, and sets them up as the package does.
func (m *machine) installPackage() {
	scripts, err := filepath.Abs("../../../deploy/packages/command")
	require.NoError(m.t, err)
	m.runShell(joinLines(
		`built=$(dirname "$(command -v forgeyard)")`,
		"sh "+scripts+"/preinstall.sh 1",
		`install -p "$built/forgeyard" "$built/forgeyard-supervisor" "$built/forgeyard-enter" /usr/bin/`,
		"sh "+scripts+"/postinstall.sh 1",
		"mkdir /srv/installed",
		"ln -s /usr/bin/forgeyard /srv/installed/",
	))
	m.setenv("PATH=/srv/installed:" + m.runShell(`echo "$PATH"`))
}

// openSocket lets the user of the jobs use a sidecar of root.
func (m *machine) openSocket(socket string) {
	exectest.Open(m.t, filepath.Dir(socket), 0o755)
	require.NoError(m.t, os.Chown(socket, int(m.uid), int(m.uid)))
}

// waitUntil polls for a state that gives no signal.
func waitUntil(t *testing.T, what string, done func() bool) {
	t.Helper()
	require.True(t, poll.Until(waitTimeout, 50*time.Millisecond, done), "timeout while waiting until %s", what)
}

// serveNames resolves every name to the address of the servers.
func (m *machine) serveNames() {
	socket, err := ownnet.OpenIn(serverNetwork, func() (net.PacketConn, error) { return net.ListenPacket("udp", serverAddress+":53") })
	require.NoError(m.t, err)
	m.t.Cleanup(func() { socket.Close() })
	go func() {
		query := make([]byte, 1500)
		for {
			n, client, err := socket.ReadFrom(query)
			if err != nil {
				return
			}
			if response, err := resolveToServers(query[:n]); err == nil {
				_, _ = socket.WriteTo(response, client) // the client retries
			}
		}
	}()
}

func resolveToServers(query []byte) ([]byte, error) {
	var message dnsmessage.Message
	if err := message.Unpack(query); err != nil {
		return nil, err
	}
	message.Response = true
	message.RecursionAvailable = true
	message.Additionals = nil
	for _, question := range message.Questions {
		if question.Type == dnsmessage.TypeA {
			message.Answers = append(message.Answers, dnsmessage.Resource{
				Header: dnsmessage.ResourceHeader{Name: question.Name, Class: question.Class},
				Body:   &dnsmessage.AResource{A: [4]byte(net.ParseIP(serverAddress).To4())},
			})
		}
	}
	return message.Pack()
}
