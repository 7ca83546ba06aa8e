package kernel_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

// The jobs of the test.
const (
	jobWithGrace    = "with-grace"
	jobWithoutGrace = "without-grace"
	jobWithSSH      = "with-ssh"
)

func TestFalseAlarms_FailNoJobAndBlockNoScope(t *testing.T) {
	t.Parallel()
	const (
		rounds      = 20
		shortPause  = 3 * time.Second
		writerDelay = 20 * time.Millisecond
	)
	tm := startTeam(t, nil) // under the default policy, a block stays
	tm.addNode(guestNode, cluster.InstalledSession())
	tm.boot()
	tm.guest.mustRun("start_sidecar %s", guestNode)
	session := tm.startSSHSession(jobWithSSH)
	tm.startWriters(jobWithGrace, "", writerDelay)
	tm.startWriters(jobWithoutGrace, "--no-grace", writerDelay)

	for range rounds {
		tm.requireAlarm(func() {
			tm.guest.pause()
			fmt.Fprintln(session, "output") // the sidecar reads it while it doubts the hold
			<-time.After(shortPause)
			tm.guest.resume()
		})
	}
	afterPauses := tm.countAlarms()
	for range rounds {
		tm.requireAlarm(func() { tm.guest.mustRun("set_hardware_clock 1") })
		tm.guest.mustRun("set_hardware_clock -1") // a clock that goes back shows no pause
		tm.awaitWriters()
	}
	t.Logf("%d pauses have raised %d alarms, and %d settings in each direction %d", rounds, afterPauses, rounds, tm.countAlarms()-afterPauses)

	tm.endWriters(jobWithGrace)
	tm.endWriters(jobWithoutGrace)
	fmt.Fprintln(session, "end")
	ended := tm.guest.run("await_job %s", jobWithSSH)
	require.Equal(t, 1, ended.code, ended.output)
	for _, job := range []string{jobWithGrace, jobWithoutGrace, jobWithSSH} {
		code, output := tm.runSuccessor(job)
		assert.Zero(t, code, "the scope of the job %s is not free: %s", job, output)
	}
}

// requireAlarm returns when the sidecar has noticed the fault, and the jobs write again.
func (tm *team) requireAlarm(causeFault func()) {
	tm.t.Helper()
	before := tm.countAlarms()
	causeFault()
	isNoticed := poll.Until(waitTimeout, 100*time.Millisecond, func() bool { return tm.countAlarms() > before })
	require.True(tm.t, isNoticed, "the witness has raised no alarm")
	tm.awaitWriters()
}

// countAlarms counts the clock events in the log of the sidecar that name the hardware clock.
func (tm *team) countAlarms() int {
	output := tm.guest.run("grep -c 'clock event.*hardware clock' /tmp/%s.sidecar.log", guestNode).output
	count, err := strconv.Atoi(output)
	require.NoError(tm.t, err)
	return count
}

// awaitWriters waits for two records of each writer, because the first may have passed the gate before the fault.
func (tm *team) awaitWriters() {
	tm.t.Helper()
	tm.records.awaitRecords(jobWithGrace, 2)
	tm.records.awaitRecords(jobWithoutGrace, 2)
}

// startSSHSession starts testdata/sshsession.sh as a job, and returns the server's end of its session.
func (tm *team) startSSHSession(job string) io.Writer {
	sessions := make(chan net.Conn, 1)
	port := serveTCP(tm.t, func(conn net.Conn) {
		fmt.Fprint(conn, "SSH-2.0-server\r\n")
		for lines := bufio.NewScanner(conn); lines.Scan(); {
			if lines.Text() == "command" {
				sessions <- conn
			}
		}
	})
	tm.guest.mustRun("start_job %s %s --confine -- bash /test/sshsession.sh %s %d", guestNode, job, hostAddress, port)
	select {
	case session := <-sessions:
		return session
	case <-time.After(waitTimeout):
		require.FailNow(tm.t, "the job has opened no session")
		return nil
	}
}
