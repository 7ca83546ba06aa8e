package devices_test

import (
	"encoding/json"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// borrower runs `forgeyard acquire` without the variables of an earlier call.
type borrower struct {
	*lab
	node     *cluster.Sidecar
	isRemote bool // each command leads a session, as under sshd
	env      []string
}

func startBorrower(t *testing.T) borrower {
	l := startLab(t, cluster.Serving{}, phoneEntry(1), phoneEntry(2))
	return borrower{lab: l, node: l.startNode(cluster.SidecarConfig{Node: "lab-1"}), isRemote: true}
}

func (b borrower) newAcquire(flags string) *exec.Cmd {
	cmd := b.JobCommand(b.node, slices.Concat([]string{"acquire", "--format", "json"}, strings.Fields(flags))...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: b.isRemote}
	cmd.Env = append(cmd.Env, b.env...)
	return cmd
}

// acquire returns the variables, or nil if the command has failed.
func (b borrower) acquire(flags string) (variables map[string]string) {
	cmd := b.newAcquire(flags)
	var said strings.Builder
	cmd.Stderr = &said
	out, err := cmd.Output()
	b.t.Log(said.String())
	if err == nil {
		require.NoError(b.t, json.Unmarshal(out, &variables))
	}
	return variables
}

var plannedEnd = regexp.MustCompile(`"planned_end":\s*"([^"]+)"`)

func (b borrower) awaitPlannedEnd(in time.Duration) {
	b.waitUntil("the planned end is in "+in.String(), func() bool {
		found := plannedEnd.FindStringSubmatch(b.MustRun("leases", "-o", "json"))
		if found == nil {
			return false
		}
		end, err := time.Parse(time.RFC3339, found[1])
		require.NoError(b.t, err)
		return (time.Until(end) - in).Abs() < 10*time.Minute
	})
}

const asAnn = " --wait 1m --lineage desk-ann --holder run:desk-ann"

func TestLoan_IsShownAndExtendedByTheSameCommand(t *testing.T) {
	t.Parallel()
	for name, asks := range map[string]string{
		"any":   "--any model=pixel8",
		"scope": "--scope acme/device:rack-2",
		"two":   "--any serial=P8-2 --any serial=P8-1",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := startBorrower(t)
			first := b.acquire(asks + asAnn + " --for 1h")
			require.NotEmpty(t, first)
			b.awaitPlannedEnd(time.Hour)
			require.Contains(t, b.MustRun("devices"), "run:desk-ann until ")
			require.Contains(t, b.MustRun("leases"), "UNTIL")
			require.Contains(t, b.MustRun("explain", first["FORGEYARD_SCOPE"]), "unless its holder extends it")

			require.Equal(t, first, b.acquire(asks+asAnn+" --for 3h"))
			b.awaitPlannedEnd(3 * time.Hour)
			b.runForgeyard(b.node, 0, "release", "--lineage", "desk-ann")
			b.awaitStates("free free")
		})
	}
}

func TestLoan_IsNotSharedWithAnotherJob(t *testing.T) {
	t.Parallel()
	const anyPhone = "--any model=pixel8 --for 1h"
	for name, c := range map[string]struct {
		first, second string
		isScript      bool
		env           []string
	}{
		"a script":       {first: asAnn, second: asAnn, isScript: true},
		"a CI job":       {first: asAnn, second: asAnn, env: []string{"FORGEYARD_JOB_ID=7"}},
		"no holder":      {first: " --wait 1m --lineage p", second: " --wait 1m --lineage p"},
		"another holder": {first: asAnn, second: asAnn + " --holder run:kim"},
		"another link":   {first: asAnn, second: asAnn + " --link https://ci.example.com/2"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := startBorrower(t)
			b.isRemote, b.env = !c.isScript, c.env
			first, second := b.acquire(anyPhone+c.first), b.acquire(anyPhone+c.second)
			require.NotEmpty(t, second)
			require.NotEqual(t, first["FORGEYARD_SCOPE"], second["FORGEYARD_SCOPE"])
		})
	}
}

func TestLoan_IsTheWholeCommandOfItsShell(t *testing.T) {
	t.Parallel()
	b := startBorrower(t)
	runRemotely := func(line string) {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", line)
		cmd.Env, cmd.SysProcAttr = b.JobCommand(b.node).Env, &syscall.SysProcAttr{Setsid: true}
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
	const borrow = "forgeyard acquire --any model=pixel8 --for 1h --by 'ann & kim'" + asAnn
	runRemotely(borrow)
	runRemotely(borrow)
	require.Equal(t, 1, strings.Count(b.deviceStates(), "held"))
	runRemotely(borrow + " && true")
	require.Equal(t, "held held", b.deviceStates())
}

func TestLoan_IsNotRepeatedAfterItHasLostADevice(t *testing.T) {
	t.Parallel()
	for _, prefix := range []string{"FORGEYARD_", "FORGEYARD_2_"} {
		t.Run(prefix, func(t *testing.T) {
			t.Parallel()
			b := startBorrower(t)
			const both = "--any model=pixel8 --any model=pixel8 --for 1h" + asAnn
			loan := b.acquire(both)
			b.MustRun("force-release", loan[prefix+"SCOPE"], "--epoch", loan[prefix+"EPOCH"], "--reason", "needed")
			b.waitUntil("one device is free", func() bool { return strings.Contains(b.deviceStates(), "free") })

			out, err := b.newAcquire(both).CombinedOutput()
			require.Error(t, err)
			require.Contains(t, string(out), "has lost a device")
			const exitLost = 115
			b.runForgeyard(b.node, exitLost, "release", "--lineage", "desk-ann")
			b.awaitStates("free free")
		})
	}
}

func TestLoan_IsNotRepeatedWhileItWaits(t *testing.T) {
	t.Parallel()
	b := startBorrower(t)
	require.NotEmpty(t, b.acquire("--any model=pixel8 --any model=pixel8 --for 1h --wait 1m --lineage other"))
	const borrow = "--any model=pixel8 --for 1h" + asAnn
	first := b.newAcquire(borrow)
	require.NoError(t, first.Start())
	b.waitUntil("the loan waits", func() bool { return strings.Contains(b.MustRun("waiters"), "desk-ann") })

	out, err := b.newAcquire(borrow).CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(out), "still waits for its loan")
	b.runForgeyard(b.node, 0, "release", "--lineage", "other")
	require.NoError(t, first.Wait())
}

func TestLoan_IsOnlyOfDevices(t *testing.T) {
	t.Parallel()
	b := startBorrower(t)
	const deploy = "--scope acme/environment:prod --for 1h --lineage web --holder deployment:web"
	require.NotEmpty(t, b.acquire(deploy+" --wait 1m"))
	require.Empty(t, b.acquire(deploy))
}

func TestLoan_HistorySaysThatItsTimeWasOver(t *testing.T) {
	t.Parallel()
	b := startBorrower(t)
	require.NotEmpty(t, b.acquire("--any model=pixel8 --for 1ms"+asAnn))
	b.waitUntil("the loan has ended", func() bool {
		return strings.Contains(b.MustRun("leases", "--ended"), "time-over")
	})
}
