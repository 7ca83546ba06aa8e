package devices_test

import (
	"os/exec"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func TestAWrongRequestIsRejectedAtOnceWithTheReason(t *testing.T) {
	t.Parallel()
	l := startLab(t, cluster.Serving{}, phoneEntry(1))
	node, both := l.startNode(cluster.SidecarConfig{Node: "lab-1"}), l.startNode(cluster.SidecarConfig{Node: "lab-2", Tenants: []string{"acme", "globex"}})
	run := func(on *cluster.Sidecar, code int, flags ...string) string {
		return l.runForgeyard(on, code, append(append([]string{"run", "--wait", "1h"}, flags...), "--", "true")...)
	}
	require.Contains(t, run(node, 117, "--any", "model=pixel9"), "no device has model=pixel9; there are devices with: model=pixel8")
	require.Contains(t, run(node, 117, "--any", "model=pixel8", "--any", "model=pixel8"), "needs 2 different devices")
	require.Contains(t, run(node, 117, "--any", "globex/model=pixel8"), "globex")
	require.Contains(t, run(node, 2, "--any", "os>=14"), "must read name=value")
	require.Contains(t, run(node, 2, "--any", "model=pixel8", "--scope", "acme/environment:prod"), "cannot be combined with --scope")
	require.Contains(t, run(node, 2, "--any", "model=pixel8", "--ordinal", "4"), "cannot be combined with --ordinal")
	require.Contains(t, run(both, 117, "--any", "model=pixel8"), "must begin with the tenant")
	require.Contains(t, run(node, 117, "--any", "pixel8"), "did you mean model=pixel8?")
	require.Contains(t, run(node, 117, "--any", "model!=pixel8"), "no device has model!=pixel8")
	run(both, 0, "--any", "acme/model=pixel8")
	run(both, 0, "--any", "acme/!broken,model==pixel8")
	run(node, 0, "--any", "model in (a/b, pixel8),model")
}

func TestAReloadServesAWaitingJobWithANewDevice(t *testing.T) {
	t.Parallel()
	l := startLab(t, cluster.Serving{}, phoneEntry(1))
	node := l.startNode(cluster.SidecarConfig{Node: "lab-1"})
	first := l.startJob(node, `echo "$FORGEYARD_SCOPE"`, "--any", "model=pixel8")
	require.Equal(t, "acme/device:rack-1", first.nextLine())
	require.Contains(t, l.runForgeyard(node, 113, "run", "--any", "model=pixel8", "--", "true"), "no device with model=pixel8 is free")
	second := l.startJob(node, `echo "$FORGEYARD_SCOPE"`, "--any", "model=pixel8")
	second.awaitQueued()
	require.NoError(t, l.Authority.Reconfigure("devices", []any{phoneEntry(1), phoneEntry(2)}))
	require.Equal(t, "acme/device:rack-2", second.nextLine())
	first.finish()
	second.finish()
}

func TestAJobTakesItsDeviceOffline(t *testing.T) {
	t.Parallel()
	l := startLab(t, cluster.Serving{}, phoneEntry(1), phoneEntry(2))
	node := l.startNode(cluster.SidecarConfig{Node: "lab-1"})
	l.runForgeyard(node, 0, "run", "--any", "model=pixel8", "--any", "model=pixel8", "--", "sh", "-c", `forgeyard offline --scope "$FORGEYARD_2_SCOPE" --reason "no screen"`)
	l.awaitStates("free drained")
	require.Regexp(t, `rack-2 +model=pixel8,serial=P8-2 +drained .*no screen`, l.MustRun("devices"))
	require.Contains(t, l.runForgeyard(node, 117, "run", "--any", "serial=P8-2", "--", "true"), "no screen")
	require.Contains(t, l.runForgeyard(node, 117, "run", "--scope", "acme/environment:prod", "--", "forgeyard", "offline", "--reason", "no"), "must be a device")
	l.MustRun("concurrency", "undrain", "acme/device:rack-2", "--reason", "new screen")
	l.runForgeyard(node, 0, "run", "--any", "serial=P8-2", "--wait", "2m", "--", "true")
}

func TestRunsOfOneLineageDeadlockOnlyInsideTheHoldOfADevice(t *testing.T) {
	t.Parallel()
	l := startLab(t, cluster.Serving{}, phoneEntry(1))
	node := l.startNode(cluster.SidecarConfig{Node: "lab-1"})
	const job = "forgeyard run --any model=pixel8 --lineage p --wait 2m -- "
	// The first job ends when the second one waits.
	l.runForgeyard(node, 0, "run", "--scope", "acme/environment:outer", "--lineage", "p", "--", "sh", "-ec", `cd "$0"; mkfifo held; : >log
		`+job+`sh -c 'echo >held; until grep -q "waiting\|rejected\|refused" log; do sleep 0.1; done' &
		read -r _ <held; `+job+`true 2>log; wait $!`, t.TempDir())
	require.Contains(t, l.runForgeyard(node, 117, "run", "--any", "model=pixel8", "--lineage", "p", "--wait", "2m", "--", "sh", "-c", job+"true"), "deadlock")
}

// useAndEndKeptDevice pastes the two commands that --keep-on-failure has printed.
func (l *lab) useAndEndKeptDevice(t *testing.T, node *cluster.Sidecar, out string) {
	paste := func(what string) string {
		found := regexp.MustCompile(`to ` + what + ` it: (.*)`).FindStringSubmatch(out)
		require.NotNil(t, found, out)
		cmd := exec.Command("sh", "-c", regexp.MustCompile("COMMAND$").ReplaceAllString(found[1], "printenv FORGEYARD_LABEL_SERIAL"))
		cmd.Env = l.JobCommand(node).Env
		text, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", text)
		return string(text)
	}
	require.Equal(t, "P8-1\n", paste("use"))
	require.Equal(t, "held", l.deviceStates())
	require.Empty(t, l.readResets())
	paste("end")
	l.awaitStates("free")
	require.Len(t, l.readResets(), 1)
}

func TestADeviceIsKeptUnresetAfterAFailure(t *testing.T) {
	t.Parallel()
	l := startLab(t, cluster.Serving{}, phoneEntry(1))
	node := l.startNode(cluster.SidecarConfig{Node: "lab-1"})
	out := l.runForgeyard(node, 3, "run", "--any", "model=pixel8", "--keep-on-failure", "1h", "--", "sh", "-c", "exit 3")
	l.useAndEndKeptDevice(t, node, out)

	l.runForgeyard(node, 3, "run", "--any", "model=pixel8", "--keep-on-failure", "1s", "--", "sh", "-c", "exit 3")
	l.runForgeyard(node, 0, "run", "--any", "model=pixel8", "--wait", "2m", "--keep-on-failure", "1h", "--", "true")
	l.awaitStates("free")
	require.Len(t, l.readResets(), 3)
}

func TestARunThatSharesALeaseKeepsItAfterItsFailure(t *testing.T) {
	t.Parallel()
	l := startLab(t, cluster.Serving{}, phoneEntry(1))
	node := l.startNode(cluster.SidecarConfig{Node: "lab-1"})
	out := l.runForgeyard(node, 0, "run", "--any", "model=pixel8", "--", "sh", "-c", `! forgeyard run --scope "$FORGEYARD_SCOPE" --keep-on-failure 1h -- false`)
	require.Contains(t, out, "stays held for 1h")
	l.useAndEndKeptDevice(t, node, out)
}

func TestAnAcquiredDeviceKeepsItsLabelsThroughARestart(t *testing.T) {
	t.Parallel()
	l := startLab(t, cluster.Serving{}, phoneEntry(1, "note", "it's new"), phoneEntry(2))
	node := l.startNode(cluster.SidecarConfig{Node: "lab-1"})
	variables, err := l.JobCommand(node, "acquire", "--any", "model=pixel8", "--for", "1h").Output()
	require.NoError(t, err)
	require.NoError(t, node.Stop())
	require.NoError(t, node.Restart(t.Context()))
	steps := exec.Command("sh", "-ec", string(variables)+`
echo "$FORGEYARD_LABEL_NOTE"
forgeyard run --scope "$FORGEYARD_SCOPE" -- printenv FORGEYARD_LABEL_SERIAL
forgeyard run --any model=pixel8 -- sh -c 'echo "$FORGEYARD_LABEL_SERIAL ${FORGEYARD_LABEL_NOTE-none}"'
forgeyard offline --reason "no screen"
forgeyard release`)
	steps.Env = l.JobCommand(node).Env
	out, err := steps.Output()
	require.NoError(t, err)
	require.Equal(t, "it's new\nP8-1\nP8-2 none\n", string(out))
	l.awaitStates("drained free")
	l.waitUntil("the drained device is reset too", func() bool { return len(l.readResets()) > 1 })
	require.ElementsMatch(t, []string{"P8-1", "P8-2"}, l.readResets())
}
