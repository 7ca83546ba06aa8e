package devices_test

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/forgeyard/concurrency/e2e/internal/freeze"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

// remoteScript tries to switch the other boards off, does so with its own, and greets that with the byte $0.
// It retries nothing. Then it runs $1.
const remoteScript = `
for outlet in {lab-,192.0.2.1}{1,2}/500{1,2}; do
    [[ $outlet != *${FORGEYARD_LABEL_HOST#lab-}/$FORGEYARD_LABEL_POWER_PORT ]] || continue
    (exec 4<>/dev/tcp/$outlet && echo off >&4 && cat <&4) 2>/dev/null || true
done
exec 3<>/dev/tcp/${FORGEYARD_ADDR_CONSOLE/://} 4<>/dev/tcp/${FORGEYARD_ADDR_POWER/://}
echo off >&4
grep -x ok <&4
printf "$0\n" >&3
read -r response <&3
echo "$FORGEYARD_LABEL_HOST says $response"
[ "$response" = ready ]
eval "$1"`

// What a job does after its greeting.
const (
	thenEnd    = ""
	thenStream = `tr '\0' "$0" </dev/zero >&3`
	thenListen = `printf "$0" >&3; cat <&3`
)

// firstJobByte is the byte of job 0. Each job sends only its own one.
const firstJobByte = 32

func (l *remoteLab) prepareJob(runner string, number int, selector, then string) *exec.Cmd {
	const run = `exec forgeyard run --confine --any "$1" --wait 5m -- bash -ec "$2" "$3" "$4"`
	return l.prepareShellOn(runner, run, selector, remoteScript, fmt.Sprintf(`\%03o`, firstJobByte+number), then)
}

// awaitReads reports whether a board has read the byte of a job so many times.
func (l *remoteLab) awaitReads(number, reads int) bool {
	return poll.Until(waitTimeout, 50*time.Millisecond, func() bool {
		return slices.ContainsFunc(l.boardLogs, func(log string) bool {
			return strings.Count(poll.ReadText(log), fmt.Sprintln("byte", firstJobByte+number)) >= reads
		})
	})
}

// runJobs uses both runners, and cancels every fifth job in the middle of a stream.
func (l *remoteLab) runJobs(from, to int) {
	var jobs errgroup.Group
	jobs.SetLimit(6)
	for number := from; number < to; number++ {
		runner := fmt.Sprint("ci-", 1+number%2)
		jobs.Go(func() error {
			if number%5 == 0 {
				return l.cancelStream(runner, number)
			}
			if out, err := l.prepareJob(runner, number, "model=imx8", thenEnd).CombinedOutput(); err != nil {
				return fmt.Errorf("job %d: %w: %s", number, err, out)
			}
			return nil
		})
	}
	require.NoError(l.t, jobs.Wait())
}

func (l *remoteLab) cancelStream(runner string, number int) error {
	var out bytes.Buffer
	cmd := l.prepareJob(runner, number, "model=imx8", thenStream)
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		return err
	}
	hasStreamed := l.awaitReads(number, 20)
	_ = cmd.Process.Signal(syscall.SIGTERM) // the exit code tells if it had ended
	_ = cmd.Wait()
	if !hasStreamed || cmd.ProcessState.ExitCode() != 128+int(syscall.SIGTERM) {
		return fmt.Errorf("job %d: %s: %s", number, cmd.ProcessState, &out)
	}
	return nil
}

// loseRunner runs four jobs. Two have a console open when ci-2 loses its network, and two follow them on ci-1.
func (l *remoteLab) loseRunner(first int) {
	boards := []string{"serial=B-001", "serial=B-003"}
	var lost []*exec.Cmd
	for i, then := range []string{thenStream, thenListen} {
		cmd := l.prepareJob("ci-2", first+i, boards[i], then)
		require.NoError(l.t, cmd.Start())
		require.True(l.t, l.awaitReads(first+i, 2))
		lost = append(lost, cmd)
	}
	l.setLink("ci-2", "down")
	for i, board := range boards {
		requireSuccess(l.t, l.prepareJob("ci-1", first+len(lost)+i, board, thenEnd))
	}
	l.setLink("ci-2", "up")
	for _, cmd := range lost {
		require.Error(l.t, cmd.Wait())
	}
}

// requireOneJobBetweenResets reads the logs of the boards. Only the hook cycles the power, and each job
// switches it off once.
func (l *remoteLab) requireOneJobBetweenResets(jobs int) {
	isSeen := map[string]bool{}
	for _, log := range l.boardLogs {
		before := len(isSeen)
		for use := range strings.SplitSeq(poll.ReadText(log), "cycle\n") {
			senders := slices.Compact(regexp.MustCompile(`byte \d+`).FindAllString(use, -1))
			require.LessOrEqual(l.t, len(senders), 1, "%s got %v without a reset between", log, senders)
			for _, sender := range senders {
				require.False(l.t, isSeen[sender], "%s got %s after its reset", log, sender)
				isSeen[sender] = true
			}
			require.Equal(l.t, len(senders), strings.Count(use, "off\n"), "another job has switched %s", log)
		}
		require.Greater(l.t, len(isSeen), before, "%s had no job", log)
		l.t.Logf("%s had %d jobs", log, len(isSeen)-before)
	}
	require.Len(l.t, isSeen, jobs)
}

func TestRemoteLab_LetsNoJobReachTheBoardOfAnother(t *testing.T) {
	t.Parallel()
	l := startRemoteLab(t)
	if l == nil {
		return
	}
	jobs := 24
	if os.Getenv("LONG") != "" {
		jobs = 200
	}
	l.runJobs(0, jobs/2)
	l.loseRunner(jobs / 2)
	l.runJobs(jobs/2+4, jobs)
	l.awaitStates("free free free free")
	l.requireOneJobBetweenResets(jobs)
}

func TestRemoteLab_GrantsNoBoardOfADeadHostUntilItIsBack(t *testing.T) {
	t.Parallel()
	l := startRemoteLab(t)
	if l == nil {
		return
	}
	freezes := freeze.StartWatcher(t.Context())
	diedAt := time.Now()
	l.setLink("lab-1", "down")
	require.NoError(t, l.sidecars["lab-1"].Kill())
	l.killServices("lab-1")
	l.awaitStates("resetting resetting free free")
	t.Logf("the boards were closed after %s", time.Since(diedAt))
	if os.Getenv("LONG") != "" {
		require.Less(t, time.Since(diedAt), 40*time.Second+freezes.MeasureLongest())
	}
	waiting := l.prepareJob("ci-2", 0, "host=lab-1", thenEnd)
	require.NoError(t, waiting.Start())
	for number := 1; number <= 4; number++ {
		require.Contains(t, requireSuccess(t, l.prepareJob("ci-1", number, "model=imx8", thenEnd)), "lab-2 says ready")
	}

	const ports, unplugged = "/run/lab-1/dev/serial", "/run/lab-1/dev/unplugged"
	require.NoError(t, os.Rename(ports, unplugged))
	l.setLink("lab-1", "up")
	require.NoError(t, l.sidecars["lab-1"].Restart(t.Context()))
	l.awaitReason("outlet.py does not listen")
	l.startServices("lab-1")
	l.awaitReason("does not open")
	require.NoError(t, os.Rename(unplugged, ports))
	require.NoError(t, waiting.Wait())
	l.awaitStates("free free free free")
}

func (l *remoteLab) awaitReason(text string) {
	l.t.Helper()
	l.waitUntil(text, func() bool { return strings.Contains(l.MustRun("devices"), text) })
}

// openLaptopTo starts sshd on a runner, where the user ci is the user of the sidecar.
func (l *remoteLab) openLaptopTo(runner string) *laptop {
	createSSHKeys(l.t)
	dir := l.Dir
	writeFile(l.t, "/etc/passwd", strings.ReplaceAll(fmt.Sprintf(hostUsers, dir), ":4322", ":0"))
	toRunner := strings.NewReplacer("127.0.0.1", runner, "lab-1", runner, dir+"/bin", l.Bin)
	config := writeFile(l.t, "/run/sshd_config", toRunner.Replace(fmt.Sprintf(hostSSHD, dir)))
	l.startService(runner, "22", "exec "+requireProgram(l.t, "sshd")+" -D -f "+config)
	writeFile(l.t, "/run/bin/ssh", toRunner.Replace(laptopSSH))
	return &laptop{l.lab, []string{"USER=kim", "PATH=/run/bin:/usr/bin:/bin"}}
}

func TestRemoteLab_ServesTheJobAndTheLaptopOfTheGuide(t *testing.T) {
	t.Parallel()
	l := startRemoteLab(t)
	if l == nil {
		return
	}
	require.Contains(t, requireSuccess(t, l.prepareShellOn("ci-2", readBlockOf(t, "labs.md", "Restart any board"))), "ok\nready\n")

	desk := l.openLaptopTo("ci-1")
	sendLine := func(address, line string) string {
		out, _ := desk.prepareShell(fmt.Sprintf("exec 3<>/dev/tcp/%s; echo %s >&3; head -n 1 <&3", address, line)).CombinedOutput()
		return string(out)
	}
	require.Contains(t, sendLine("lab-1/4001", "version"), "Connection refused")
	require.Contains(t, sendLine("lab-2/5002", "off"), "Connection refused")

	borrow := readBlockOf(t, "labs.md", "Wait for a board") + "\n" // each repeat extends the loan
	require.Contains(t, desk.runScript(borrow+readBlockOf(t, "labs.md", "See the end")), "run:desk-kim until ")
	require.Equal(t, "ready", desk.runScript(borrow+readBlockOf(t, "labs.md", "Run a script")))
	require.Equal(t, "ready", desk.runScript(borrow+readBlockOf(t, "labs.md", "Watch the console")))
	require.Equal(t, 1, strings.Count(l.deviceStates(), "held"))

	tunnel := desk.prepareShell(borrow + strings.Replace(readBlockOf(t, "labs.md", "Forward"), "\nssh", "\nexec ssh", 1))
	require.NoError(t, tunnel.Start())
	t.Cleanup(func() { _ = tunnel.Wait() })
	l.waitUntil("the outlet responds", func() bool { return sendLine("127.0.0.1/15001", "on") == "ok\n" })
	require.Equal(t, "ready\n", sendLine("127.0.0.1/14001", "version"))

	desk.runScript(readBlockOf(t, "labs.md", "Release"))
	require.NotEqual(t, "ok\n", sendLine("127.0.0.1/15001", "off"))
	l.awaitStates("free free free free")
}
