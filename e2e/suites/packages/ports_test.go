package packages_test

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// leaveTool is a job that ends while a tool of it has the port open. %s starts that tool.
const leaveTool = `eval "$(forgeyard acquire --format shell --scope acme/device:board --wait 3m --for 1h)"
exec 3<>"$FORGEYARD_LABEL_TTY"
%s sleep 600 >/dev/null 2>&1 &
echo $! >tool.pid
exec 3>&-
forgeyard release`

// nextJob fails if the tool still runs.
const nextJob = `forgeyard run --scope acme/device:board --wait 3m -- sh -c '! grep -s ^State:.[^Z] /proc/$(cat tool.pid)/status'`

func TestOpenPort_KeepsTheDeviceFromTheNextJob(t *testing.T) {
	requireSystemd(t, "node", "adb")
	if !rerunInNamespaces(t) {
		return
	}
	lab := startLab(t, "--devices")
	port := lab.plugInBoard()
	lab.runScript(`echo 'devices: [{scope: "acme/device:board", nodes: [lab-1], labels: {tty: ` + port + `}}]' >>/etc/forgeyard/authority.yaml
		systemctl reload forgeyard-authority`)
	lab.awaitCondition("forgeyard devices | grep board")
	ci := lab.asUser("ci")

	require.NotContains(t, ci.runScript(fmt.Sprintf(leaveTool, "")), "the sidecar cannot see")
	ci.runScript(nextJob) // the sidecar has killed the tool

	ci.runScript(fmt.Sprintf(leaveTool, "env -i")) // nothing proves whose it is
	lab.awaitCondition(`forgeyard devices | grep -F "sleep ($(cat /home/ci/tool.pid)) on ` + port + `"`)
	ci.runScript(`kill "$(cat tool.pid)"`)
	ci.runScript(nextJob)
}

// plugInBoard returns the path of a new terminal that the group dialout may use.
func (c container) plugInBoard() (port string) {
	c.Helper()
	board, err := os.OpenFile(c.path("dev/pts/ptmx"), os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(c, err)
	c.Cleanup(func() { require.NoError(c, board.Close()) })
	require.NoError(c, unix.IoctlSetPointerInt(int(board.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetUint32(int(board.Fd()), unix.TIOCGPTN)
	require.NoError(c, err)
	port = fmt.Sprint("/dev/pts/", number)
	c.runScript("chgrp dialout " + port + "; chmod 660 " + port)
	return port
}
