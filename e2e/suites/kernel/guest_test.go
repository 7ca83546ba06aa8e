package kernel_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// step is what the guest has reported about one command.
type step struct {
	output string // standard output and standard error
	code   int
}

// report has the steps of testdata/steps.sh by their names.
type report map[string]step

var stepFormat = regexp.MustCompile(`(?ms)^=== begin (\S+)\n(.*?)^=== end (\d+)$`)

// runGuest boots the guest, and waits until it has powered off. After a failure or with -v, it logs all that the guest
// has printed. Each step has a timeout by the clock of the guest, so only the deadline of the test limits the host.
func runGuest(t *testing.T) report {
	qemu := findProgram(t, "qemu-system-x86_64")
	im := newImage(t)
	im.addHostPrograms("curl", "dnsmasq", "ssh")
	im.addBuiltPrograms("forgeyard-authority")
	im.addAppArmor()
	ctx := t.Context()
	if deadline, hasDeadline := t.Deadline(); hasDeadline {
		const timeToReport = 15 * time.Second
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-timeToReport))
		defer cancel()
	}
	console := filepath.Join(t.TempDir(), "console")
	steps := filepath.Join(t.TempDir(), "steps")
	args := append(im.packForQEMU("steps.sh"),
		"-nic", "none",
		"-icount", "shift=0,sleep=off", // an instruction takes a nanosecond, and idle time is skipped
		"-rtc", "clock=vm", // the hardware clock must follow that time, or the sidecar would see pauses
		"-serial", "file:"+console, "-serial", "file:"+steps,
	)
	out, err := exec.CommandContext(ctx, qemu, args...).CombinedOutput()
	printed := readSerialPort(steps)
	kernelLog := readSerialPort(console)
	t.Cleanup(func() {
		if t.Failed() || testing.Verbose() {
			t.Logf("the guest has printed:\n%s\nits console:\n%s", printed, kernelLog)
		}
	})
	require.NoError(t, err, "%s", out)
	return parseReport(t, printed)
}

func parseReport(t testing.TB, printed string) report {
	r := report{}
	for _, match := range stepFormat.FindAllStringSubmatch(printed, -1) {
		code, err := strconv.Atoi(match[3])
		require.NoError(t, err)
		r[match[1]] = step{output: strings.TrimSpace(match[2]), code: code}
	}
	return r
}

func readSerialPort(file string) string {
	text, _ := os.ReadFile(file) // there is none if QEMU has not started
	return strings.ReplaceAll(string(text), "\r", "")
}

// requireCode returns the output of a step.
func (r report) requireCode(t *testing.T, name string, code int) string {
	t.Helper()
	s, hasEnded := r[name]
	require.True(t, hasEnded, "the guest has not finished the step %s", name)
	require.Equal(t, code, s.code, "exit code of the step %s, which has printed:\n%s", name, s.output)
	return s.output
}

// requireOutput is for a step that succeeds.
func (r report) requireOutput(t *testing.T, name, output string) {
	t.Helper()
	require.Equal(t, output, r.requireCode(t, name, 0), "output of the step %s", name)
}
