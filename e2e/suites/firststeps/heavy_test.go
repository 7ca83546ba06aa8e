package firststeps_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/internal/proctree"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// stubGate stands for .ci/run, and prints what the tests of a real gate would find.
const stubGate = `#!/bin/sh
env | grep -E '^(FORGEYARD_(SOCKET|HOLD_KEY|JOB_ID|LINEAGE)=.|BASH_FUNC_crane)' || echo "the gate has no variable of the run"
test -e "$HOME/.local/state/forgeyard/sidecar.sock" || echo "the gate finds no sidecar"
deploy/jobs/heavy echo "a build runs inside the gate"
deploy/jobs/heavy --alone true || echo "a benchmark inside the gate exits with $?"
ln -s /bin os=linux
HEAVY_UNITS= name=kept units=metric deploy/jobs/heavy os=linux/sh -c 'echo "a command with = in its path runs, name is $name, and units is $units"'
`

func TestSharingAMachineRunsAsPrinted(t *testing.T) {
	t.Parallel()
	_, section, _ := strings.Cut(readPage(t, "docs/internals/contributing.md"), "\n## Share a machine\n")
	section, _, _ = strings.Cut(section, "\n## ")
	deploy, err := filepath.Abs("../../../deploy")
	require.NoError(t, err)
	sh := newNewcomer(t).openShell()
	require.NoError(t, os.Symlink(deploy, filepath.Join(sh.checkout, "deploy")))
	require.NoError(t, os.Mkdir(filepath.Join(sh.checkout, ".ci"), 0o700))
	exectest.Write(t, filepath.Join(sh.checkout, ".ci/run"), []byte(stubGate))

	// This test can itself run in a heavy job.
	sh.pasteBlock("unset HEAVY_UNITS\n", "")
	sh.pastePage(section, 2)

	screen := sh.readScreen()
	require.Contains(t, screen, "the gate has no variable of the run\n")
	require.Contains(t, screen, "the gate finds no sidecar\n")
	require.Contains(t, screen, "a build runs inside the gate\n")
	require.Contains(t, screen, "a benchmark inside the gate exits with 117\n")
	require.Contains(t, screen, "a command with = in its path runs, name is kept, and units is metric\n")
	require.Contains(t, screen, "deploy/jobs/heavy --alone ")
}

func TestHeavyDev_StartsAgainAfterAKill(t *testing.T) {
	t.Parallel()
	jobs, err := filepath.Abs("../../../deploy/jobs")
	require.NoError(t, err)
	n := newNewcomer(t)
	start := func() terminal {
		s := n.startInTerminal(jobs + "/heavy-dev " + n.bin)
		s.waitForText("heavy-dev is ready")
		return s
	}

	killed := start()
	daemons := proctree.ListChildren(killed.PID())
	require.Len(t, daemons, 2)
	require.NoError(t, killed.Kill())
	for _, pid := range daemons {
		if !poll.Until(waitTimeout, 20*time.Millisecond, func() bool { return hasExited(pid) }) {
			t.Errorf("the process %d has outlived heavy-dev", pid)
			require.NoError(t, syscall.Kill(pid, syscall.SIGKILL))
		}
	}

	start()
	code, printed := n.runCommand("HEAVY_UNITS= " + jobs + "/heavy true")
	require.Zero(t, code, printed)
}

// hasExited reports whether all threads of a process have ended. An orphan can stay a zombie.
func hasExited(pid int) bool {
	status := poll.ReadText(fmt.Sprintf("/proc/%d/status", pid))
	isZombie := strings.Contains(status, "State:\tZ") && strings.Contains(status, "Threads:\t1\n")
	return status == "" || isZombie
}
