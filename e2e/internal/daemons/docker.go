package daemons

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

const (
	// DockerSocket is where the engine listens.
	DockerSocket = "/run/engine.sock"
	// DockerReady is in its log when it does.
	DockerReady = "API listen on"
)

// PrepareDocker keeps Docker's files in the namespaces of the test. With cgroup v1, containers stay under the memory
// limit of their caller if the engine does not find that controller.
const PrepareDocker = `mkdir -p /run/engine-data /etc/docker /opt/containerd
mount -t tmpfs tmpfs /run/engine-data
mount -t tmpfs tmpfs /etc/docker
mount -t tmpfs tmpfs /opt/containerd
umount /sys/fs/cgroup/memory 2>/dev/null || true`

// ImportBox makes the image box, which has busybox.
const ImportBox = `mkdir -p /run/box/bin /run/box/tmp
cp "$(command -v busybox)" /run/box/bin/
for program in sh sleep cat head true touch echo; do ln -s busybox "/run/box/bin/$program"; done
tar -C /run/box -c . | docker import - box`

// DockerCommand returns the engine. The end of the test removes the cgroups of its containers, so a later cleanup has
// to end the engine.
func DockerCommand(t testing.TB) cluster.Command {
	cgroup := fmt.Sprintf("forgeyard-test-%d", os.Getpid())
	removeCgroups := func() bool {
		find := exec.Command("find", "/sys/fs/cgroup/", "-ignore_readdir_race", "-depth", "-type", "d", "-path", "*/"+cgroup+"*", "-delete")
		return find.Run() == nil
	}
	t.Cleanup(func() { // the kernel ends the containers after their engine
		require.True(t, poll.Until(2*time.Minute, 20*time.Millisecond, removeCgroups), "the cgroups of the containers are not empty")
	})
	return cluster.Command{
		Name:      "dockerd",
		Path:      "dockerd",
		Contained: true,
		Args: []string{
			"--host", "unix://" + DockerSocket,
			"--data-root", "/run/engine-data",
			"--exec-root", "/run/engine",
			"--pidfile", "/run/engine.pid",
			"--cgroup-parent", "/" + cgroup,
		},
	}
}
