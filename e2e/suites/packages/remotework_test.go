package packages_test

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

const logindRecipe = "../../../docs/examples/scripts/end-with-session.sh"

// remoteWork lasts until the file "gate" exists. It prints nothing, so a closed connection does not end it.
const remoteWork = `#!/bin/bash
cd /srv/work
echo $$ >pid
until [ -e gate ]; do sleep 0.1; done
touch finished`

func TestLogindRecipe_EndsTheCommandOfACancelledJob(t *testing.T) {
	requireSystemd(t, "sshd", "dbus-daemon")
	if !rerunInNamespaces(t) {
		return
	}
	n := newNetwork(t, "runner-1", "web1")
	s := sshServer{container: n.bootMachine("web1"), runner: n.bootMachine("runner-1")}
	s.writeScript("/usr/local/bin/work", remoteWork)
	s.runScript(`systemctl start dbus systemd-logind systemd-user-sessions; echo 'UsePAM yes' >>/opt/network/sshd_config`)
	s.startSSHServer()
	s.runner.runScript(`forgeyard-authority init
		systemctl enable --now forgeyard-authority
		eval "$(forgeyard token create --tenant acme --join-line) --user ci"`)
	require.NotEmpty(t, s.runner.runScript("ssh deploy@web1.example.com printenv XDG_SESSION_ID"), "the server needs pam_systemd")

	s.requireWorkGoesOn("deploy", "work") // the control

	recipe, err := os.ReadFile(logindRecipe)
	require.NoError(t, err)
	s.runScript(string(recipe))
	s.requireWorkEnds("deploy", "work")
	s.requireWorkEnds("deploy", "setsid nohup work >/dev/null & sleep infinity")
	s.requireWorkEnds("deploy", "env --ignore-signal=TERM,HUP work")
	s.requireWorkGoesOn("kim", "work")

	s.runScript(`sed -i s/=deploy/=root/ /etc/systemd/logind.conf.d/*.conf; systemctl restart systemd-logind`)
	s.requireWorkEnds("root", "work")
	s.requireWorkGoesOn("root", "systemd-run --wait work")
}

// sshServer is a machine with logind, and the runner whose jobs log in to it.
type sshServer struct {
	container
	runner container
}

// cancelDuring cancels a confined job when its remote command has started the work.
func (s sshServer) cancelDuring(user, command string) {
	s.Helper()
	s.runScript("rm -rf /srv/work; install -d -m 777 /srv/work")
	const script = `echo $$ >job.pid
		exec forgeyard run --confine --scope acme/environment:job-$$ --wait 1m -- ssh %s@web1 'echo $XDG_SESSION_ID >/srv/work/session; %s'`
	ci := s.runner.asUser("ci")
	job := ci.prepareScript(fmt.Sprintf(script, user, command))
	job.Stderr = os.Stderr
	require.NoError(s, job.Start())
	s.awaitCondition("test -s /srv/work/pid")
	ci.runScript(`kill -TERM "$(cat job.pid)"`)
	require.Error(s, job.Wait())
}

func (s sshServer) requireWorkEnds(user, command string) {
	s.Helper()
	s.cancelDuring(user, command)
	s.awaitCondition(`! test -e "/proc/$(cat /srv/work/pid)"`)
}

// requireWorkGoesOn lets the work finish after logind has seen the end of its session.
func (s sshServer) requireWorkGoesOn(user, command string) {
	s.Helper()
	s.cancelDuring(user, command)
	s.awaitCondition(`systemctl show --property SubState "session-$(cat /srv/work/session).scope" | grep -E '=(abandoned|dead)$'`)
	s.runScript("touch /srv/work/gate")
	s.awaitCondition("test -e /srv/work/finished")
}
