package confine_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestIdentity(t *testing.T) {
	m := enterMachineWithoutProviders(t, []string{"podman", "newuidmap", "rsync"})
	if m == nil {
		return
	}
	m.run("usermod", "--append", "--groups", "web", "ci")
	m.run("install", "-d", "-o", "ci", "/run/podman-of-ci")
	// podman keeps a process for its namespace, which `system migrate` ends.
	podman := row{
		name: "rootless podman",
		want: `^\s*0 .*\n\s*1 +\d+ +65536\n$`,
		script: `
		export XDG_RUNTIME_DIR=/run/podman-of-ci STORAGE_DRIVER=vfs
		podman unshare cat /proc/self/uid_map 2>/dev/null
		podman system migrate 2>/dev/null`,
	}

	withoutSetuid := podman
	withoutSetuid.differsIn = "user"
	m.compare(withoutFlag(asUser(), "user"), []row{withoutSetuid})

	m.allowSudo()
	listed := withoutFlag(asUser(), "listed")
	listed.wrapper = listed.groups
	m.compare(listed, []row{
		podman,
		{name: "groups", script: `id; touch a; chgrp web a; rsync -a a b; stat -c %U:%G b /usr/bin/curl`, want: "(?s)web.*ci:web\nroot:root"},
		{name: "sudo", script: `sudo id -un; sudo curl -sS -d v41 api`, want: "root\n.*server"},
		{name: "environment", script: `echo "$HOME $USER $LOGNAME"; ssh web1 id -un; exit 3`, want: "/home/ci ci ci\ndeploy"},
		deployRow("migrate_through_tunnel", "migrated"),
	})
	job, _ := m.runScript(t, slices.Concat(listed.wrapper, m.runCommand()), "ssh -G -S /srv/jobs/shared web1 | grep controlpath")
	require.Contains(t, job.output, "forgeyard-ssh-", "ssh shares no connection with other jobs")
}
