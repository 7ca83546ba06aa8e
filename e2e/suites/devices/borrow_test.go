package devices_test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/ownnet"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	"github.com/forgeyard/concurrency/e2e/internal/unit"
	"github.com/forgeyard/concurrency/shared/host/defaultpath"
)

// Each text takes the folder of the lab. The host has the user ci, because root would pass every check of the sidecar.
const (
	hostUsers = "root:x:0:0::/root:/bin/sh\nsshd:*:4321:4321::/run/sshd:/bin/false\nci:*:4322:4322::%s:/bin/sh\n"
	hostSSHD  = `ListenAddress 127.0.0.1:22
HostKey /run/host_key
AuthorizedKeysFile /run/user_key.pub
AuthenticationMethods publickey
StrictModes no
PidFile none
SetEnv PATH=%[1]s/bin:/usr/bin:/bin FORGEYARD_SOCKET=%[1]s/lab-1/local.sock
`
)

// laptopSSH makes ssh know the host of the guide.
const laptopSSH = `#!/bin/sh
exec /usr/bin/ssh -F none -i /run/user_key -o HostName=127.0.0.1 -o IdentityAgent=none -o BatchMode=yes \
  -o UserKnownHostsFile=/run/known_hosts -o StrictHostKeyChecking=accept-new -o LogLevel=ERROR "$@"
`

func writeFile(t *testing.T, path, text string) string {
	t.Helper()
	require.NoError(t, os.WriteFile(path, []byte(text), 0o755))
	return path
}

// startLabHost starts a sidecar of the user ci, and sshd. Its mounts end with the namespace of the test.
func (l *lab) startLabHost(sshd string) *cluster.Sidecar {
	t, dir := l.t, l.Dir
	t.Helper()
	require.NoError(t, unix.Mount("tmpfs", "/run", "tmpfs", 0, "mode=755"))
	require.NoError(t, os.Mkdir("/run/sshd", 0o755))
	require.NoError(t, unix.Mount(writeFile(t, "/run/passwd", fmt.Sprintf(hostUsers, dir)), "/etc/passwd", "", unix.MS_BIND, ""))
	require.NoError(t, os.Mkdir(dir+"/bin", 0o755))
	for _, name := range []string{"forgeyard", "forgeyard-sidecar"} { // ci may not reach the folder of the build
		out, err := exec.Command("install", filepath.Join(l.Bin, name), dir+"/bin").CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
	createSSHKeys(t)
	l.startServer(22, sshd, "-D", "-f", writeFile(t, "/run/sshd_config", fmt.Sprintf(hostSSHD, dir)))
	sidecar := defaultpath.CommandLine(unit.FormatCommand(t, unit.Sidecar, "ci", dir+"/bin/forgeyard-sidecar")...)
	writeFile(t, "/run/forgeyard-sidecar", fmt.Sprintf("#!/bin/sh\nchown -R ci %s\nexec %s \"$@\"\n", dir, sidecar))
	return l.startGuideNode("/run")
}

func createSSHKeys(t *testing.T) {
	t.Helper()
	for _, key := range []string{"/run/host_key", "/run/user_key"} {
		out, err := exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key).CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
}

// laptop has ssh and adb, and no program of Forgeyard.
type laptop struct {
	*lab
	env []string
}

func (l *lab) openLaptop() *laptop {
	home := shortdir.New(l.t)
	writeFile(l.t, home+"/ssh", laptopSSH)
	return &laptop{l, []string{"USER=kim", "HOME=" + home, "TMPDIR=" + home, "PATH=" + home + ":/usr/bin:/bin"}}
}

func (p *laptop) prepareShell(script string) *exec.Cmd {
	cmd := exec.CommandContext(p.t.Context(), "bash", "-ec", script)
	cmd.Env = p.env
	return cmd
}

// runScript returns the last line of a script that must succeed.
func (p *laptop) runScript(script string) string {
	p.t.Helper()
	out, err := p.prepareShell(script).CombinedOutput()
	require.NoError(p.t, err, "%s", out)
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	return lines[len(lines)-1]
}

func (p *laptop) openTunnel() (closeTunnel func()) {
	p.t.Helper()
	cmd := p.prepareShell(strings.Replace(readGuideBlock(p.t, "Forward"), "\nssh", "\nexec ssh", 1))
	require.NoError(p.t, cmd.Start())
	p.waitUntil("the tunnel listens", func() bool {
		conn, err := net.Dial("tcp", "127.0.0.1:15555")
		return err == nil && conn.Close() == nil
	})
	return func() { _ = cmd.Process.Kill(); _ = cmd.Wait() }
}

// readSerial returns that of the phone behind the tunnel, or "none".
func (p *laptop) readSerial() string {
	p.t.Helper()
	return p.runScript(`
export ADB_USB=0 ADB_EMU=0 ADB_MDNS=0 # the lab shares this loopback
trap 'adb kill-server >/dev/null 2>&1' EXIT
adb connect localhost:15555
adb shell getprop ro.serialno || echo none`)
}

func TestAnEngineerBorrowsABoardOverSSHBesideAJob(t *testing.T) {
	t.Parallel()
	requireProgram(t, "adb")
	sshd := requireProgram(t, "sshd")
	if !ownnet.Enter(t) {
		return
	}
	l := startGuideLab(t)
	node, desk := l.startLabHost(sshd), l.openLaptop()
	const printSerial = `echo "$FORGEYARD_LABEL_SERIAL"`
	running := l.startJob(node, printSerial, "--any", "serial=P8-1")
	require.Equal(t, "P8-1", running.nextLine())

	address := desk.runScript(readGuideBlock(t, "Wait for a board") + `echo "$FORGEYARD_ADDR_ADB"`)
	desk.env = append(desk.env, "FORGEYARD_ADDR_ADB="+address)
	require.Contains(t, l.MustRun("devices"), "desk-kim")
	require.Equal(t, address, desk.runScript(readGuideBlock(t, "Wait for a board")+`echo "$FORGEYARD_ADDR_ADB"`), "a repeat extends the loan")
	waiting := l.startJob(node, printSerial, "--any", "model=pixel8")
	waiting.awaitQueued()

	closeTunnel := desk.openTunnel()
	require.Equal(t, "P8-2", desk.readSerial())
	closeTunnel() // the laptop sleeps
	defer desk.openTunnel()()
	require.Equal(t, "P8-2", desk.readSerial())
	require.Empty(t, l.readResets())

	desk.runScript(readGuideBlock(t, "Release"))
	require.Equal(t, "P8-2", waiting.nextLine())
	require.Equal(t, []string{"P8-2"}, l.readResets())
	require.Equal(t, "none", desk.readSerial(), "the tunnel does not lead to the board of the next job")
	running.finish()
	waiting.finish()
	l.awaitStates("free free")
}
