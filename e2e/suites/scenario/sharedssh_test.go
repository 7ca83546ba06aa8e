package scenario_test

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// startSSHServer lets the user log in, with a configuration of the system that shares all connections.
func (m isolatedMachine) startSSHServer() {
	m.replaceInEtc("passwd", fmt.Sprintf("me:*:%d:%[1]d::/mnt:/bin/sh\nsshd:*:100:100::/run/sshd:/bin/false\n", m.uid))
	for _, dir := range []string{"/run", "/etc/ssh"} {
		require.NoError(m.t, unix.Mount("tmpfs", dir, "tmpfs", 0, "mode=755"))
	}
	require.NoError(m.t, os.Mkdir("/run/sshd", 0o755))
	for path, text := range map[string]string{
		"/etc/ssh/ssh_config":  "Include shared*\nStrictHostKeyChecking no\nLogLevel ERROR\nIdentityFile /mnt/key\n",
		"/etc/ssh/shared.conf": "ControlMaster auto\nControlPath /mnt/master-%h\nControlPersist 10m\n",
		"/etc/ssh/sshd_config": "HostKey /mnt/key\nAuthorizedKeysFile /mnt/key.pub\nStrictModes no\nSubsystem sftp internal-sftp\n",
	} {
		require.NoError(m.t, os.WriteFile(path, []byte(text), 0o644))
	}
	m.run("ssh-keygen -q -t ed25519 -N '' -f key")
	sshd := exec.CommandContext(m.t.Context(), "/usr/sbin/sshd", "-D", "-e")
	log, err := sshd.StderrPipe()
	require.NoError(m.t, err)
	require.NoError(m.t, sshd.Start())
	m.t.Cleanup(func() { _ = sshd.Wait() }) // the context of the test has killed it
	line, _ := bufio.NewReader(log).ReadString('\n')
	require.Contains(m.t, line, "Server listening")
}

// startMaster returns the port of its connection.
func (m isolatedMachine) startMaster(options string) string {
	port, _ := m.run("ssh " + options + ` web1.shop.test 'echo $SSH_CONNECTION | cut -d" " -f2' 2>/dev/null`)
	m.t.Cleanup(func() {
		stop := exec.Command("sh", "-c", "ssh "+options+" -O exit web1.shop.test")
		stop.SysProcAttr = m.newCommand("").SysProcAttr
		require.NoError(m.t, stop.Run(), "the master from outside must outlive the run")
	})
	return strings.TrimSpace(port)
}

func TestConfineSharesNoSSHConnection(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	if _, err := os.Stat("/usr/sbin/sshd"); err != nil && os.Getenv("CI") == "" {
		t.Skip("the server of OpenSSH is not installed")
	}
	for name, uid := range map[string]uint32{"root": 0, "user": 4711} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := enterIsolatedMachine(t, uid)
			m.replaceInEtc("hosts", "192.0.2.10 web1.shop.test\n")
			m.startSSHServer()
			m.startDaemon("forgeyard-authority dev --data-dir /mnt/a")
			m.startDaemon("forgeyard-sidecar dev --authority /mnt/a -c ssh.yaml")
			const run = "forgeyard run --confine --scope acme/environment:prod --wait 1m --kill-grace 20s -- "

			folder, log := m.run(run + `sh -ec 'trap "" TERM; ssh web1.shop.test true; test ! -e /mnt/master-web1.shop.test; echo ${PATH%%:*}'`)
			require.Contains(t, folder, "forgeyard-ssh-")
			require.NoDirExists(t, strings.TrimSpace(folder))
			require.NotContains(t, log, "KILL", "an idle master is asked to end")

			_, log = m.run(run + "forgeyard run --scope acme/environment:inner -- ssh web1.shop.test true")
			require.NotContains(t, log, "left processes", "a nested run has masters of its own")

			outside := []string{m.startMaster(""), m.startMaster("-S /mnt/explicit")}
			out, log := m.run(run + "sh -e shared-ssh.sh")
			ports := strings.Fields(out)
			require.Len(t, ports, 4, log)
			require.Equal(t, ports[0], ports[1], "the job still shares its own connections")
			require.NotContains(t, ports, outside[0])
			require.NotContains(t, ports, outside[1])
			require.FileExists(t, "/mnt/copy")
			require.NotContains(t, log, "--confine")

			require.Equal(t, slices.Repeat([]string{"web"}, 6), m.listSucceededProviders(), "that of the nested run counts under both leases")
		})
	}
}
