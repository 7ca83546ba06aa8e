//go:build linux

package rights_test

import (
	"bufio"
	"fmt"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/rights"
	"github.com/forgeyard/concurrency/sidecar/internal/process/seccomptest"
)

// readRightsBelow returns those of a program that the words start.
func readRightsBelow(t *testing.T, words string) rights.Rights {
	t.Helper()
	cmd := exec.Command("env", append(strings.Fields(words), "sh", "-c", "echo ready; read -r line")...)
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	defer func() {
		in.Close()
		_ = cmd.Wait() // read fails at the end of its input
	}()
	_, err = bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	r, err := rights.Read(fmt.Sprintf("/proc/%d", cmd.Process.Pid))
	require.NoError(t, err)
	return r
}

func TestIncludes(t *testing.T) {
	exectest.NeedNamespaces(t)
	const inherits = "setpriv --inh-caps=+kill "
	start := readRightsBelow(t, inherits)
	for words, want := range map[string]bool{
		"":                                  true,
		"setpriv --inh-caps=+chown":         true,
		"setpriv --inh-caps=-kill":          false,
		"setpriv --bounding-set=-net_admin": false,
		"setpriv --securebits=+noroot":      false,
		"setpriv --no-new-privs":            false,
		"unshare --map-root-user":           false,
		"unshare --mount":                   false,
		"unshare --ipc":                     false,
	} {
		t.Run(words, func(t *testing.T) {
			require.Equal(t, want, readRightsBelow(t, inherits+words).Includes(start))
		})
	}
}

func TestIncludes_AllowsAChangeOfUser(t *testing.T) {
	exectest.NeedNamespaces(t)
	const asNobody = "setpriv --reuid=65534 --regid=65534 --clear-groups"
	start := readRightsBelow(t, "").AfterChangeOfUser()

	require.True(t, readRightsBelow(t, asNobody).Includes(start))
	require.False(t, readRightsBelow(t, asNobody+" --bounding-set=-net_raw").Includes(start))
}

func TestIncludes_CountsSeccompFilters(t *testing.T) {
	exectest.NeedNamespaces(t)
	require.NoError(t, seccomptest.Deny(seccomptest.Call{Number: unix.SYS_REBOOT}, unix.EPERM))
	start := readRightsBelow(t, "")

	require.NoError(t, seccomptest.Deny(seccomptest.Call{Number: unix.SYS_SWAPON}, unix.EPERM))

	require.False(t, readRightsBelow(t, "").Includes(start))
}

func TestIncludes_SeesAnotherMountOfTheRootFolder(t *testing.T) {
	exectest.CoverEtc(t) // for its mount namespace
	require.NoError(t, unix.Mount("/", "/mnt", "", unix.MS_BIND, ""))

	require.False(t, readRightsBelow(t, "chroot /mnt").Includes(readRightsBelow(t, "")))
}

func TestReceive_TakesTheFirstReport(t *testing.T) {
	exectest.NeedNamespaces(t)
	runtime.LockOSThread() // for good: the thread ends with the test
	require.NoError(t, unix.Unshare(unix.CLONE_NEWNET))
	socket, err := rights.Listen()
	require.NoError(t, err)
	defer socket.Close()
	_, err = rights.Receive(int(socket.Fd()))
	require.ErrorIs(t, err, unix.EAGAIN)

	require.NoError(t, unix.Prctl(unix.PR_CAPBSET_DROP, unix.CAP_NET_ADMIN, 0, 0, 0))
	rights.ReportThread()
	ofChild := readRightsBelow(t, "")
	require.NoError(t, unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
	for range 1000 { // a full queue blocks no nested run
		rights.ReportThread()
	}

	reported, err := rights.Receive(int(socket.Fd()))
	require.NoError(t, err)
	require.Equal(t, ofChild, reported)
}
