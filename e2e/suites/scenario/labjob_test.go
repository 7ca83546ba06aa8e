package scenario_test

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"
)

// job is a command that somebody runs on a host, for a board.
type job struct {
	lab   *lab
	who   string
	cmd   *exec.Cmd
	stdin io.WriteCloser
	ended chan struct{} // closed when nothing of it has its outputs open any more

	mu   sync.Mutex
	said []string      // lines on both outputs
	more chan struct{} // closed at the next one
}

// startJob starts `forgeyard run` as a user types it there.
func (h *labHost) startJob(who, board string, flags []string, command ...string) *job {
	t := h.lab.t
	t.Helper()
	args := append(append([]string{"run", "--scope", "acme/device:" + board}, flags...), "--")
	args = append(args, command...)
	h.lab.recordCommand(who+"@"+h.name, args)
	j := &job{lab: h.lab, who: who, ended: make(chan struct{}), more: make(chan struct{})}
	j.cmd = h.newCommand(h.lab.b.Forgeyard(), args...)
	var err error
	j.stdin, err = j.cmd.StdinPipe()
	require.NoError(t, err)
	r, w, err := os.Pipe()
	require.NoError(t, err)
	j.cmd.Stdout, j.cmd.Stderr = w, w
	require.NoError(t, j.cmd.Start())
	require.NoError(t, w.Close())
	t.Cleanup(func() { _ = j.cmd.Process.Kill(); <-j.ended }) // it may have ended
	h.lab.jobs = append(h.lab.jobs, j)
	go j.collectOutput(r)
	return j
}

// newCommand runs in the host's network, with its sidecar at hand.
func (h *labHost) newCommand(program string, args ...string) *exec.Cmd {
	c := exec.Command("nsenter", append([]string{"--net=/run/netns/" + h.name, "--", program}, args...)...)
	c.Env = append(os.Environ(), "FORGEYARD_SOCKET="+h.Socket, "PATH="+h.lab.b.Bin+":"+os.Getenv("PATH"))
	return c
}

func (j *job) collectOutput(out io.ReadCloser) {
	defer out.Close()
	for lines := bufio.NewScanner(out); lines.Scan(); {
		j.mu.Lock()
		j.said = append(j.said, lines.Text())
		close(j.more)
		j.more = make(chan struct{})
		j.mu.Unlock()
	}
	_ = j.cmd.Wait() // its code is what counts
	close(j.ended)
}

// waitUntilQueued blocks until the job prints whom it waits for.
func (j *job) waitUntilQueued() {
	j.lab.t.Helper()
	line, _, _ := strings.Cut(j.waitForLine("waiting up to"), " with epoch ")
	j.lab.addLine("    %s reads: %s", j.who, line)
}

// expectLine waits for a line with these words.
func (j *job) expectLine(words string) string {
	j.lab.t.Helper()
	line := j.waitForLine(words)
	j.lab.addLine("    %s reads: %s", j.who, line)
	return line
}

func (j *job) waitForLine(words string) string {
	t := j.lab.t
	t.Helper()
	for limit := time.After(waitTimeout); ; {
		j.mu.Lock()
		said, more := j.said, j.more
		j.mu.Unlock()
		for _, line := range said {
			if strings.Contains(line, words) {
				return line
			}
		}
		select {
		case <-more:
		case <-limit:
			require.FailNow(t, "he never reads it", "%s in:\n%s", words, strings.Join(said, "\n"))
		}
	}
}

// requireExit waits until nothing of the job is left.
func (j *job) requireExit(code int) {
	t := j.lab.t
	t.Helper()
	select {
	case <-j.ended:
	case <-time.After(waitTimeout):
		require.FailNow(t, "it does not end", "%s:\n%s", j.who, strings.Join(j.said, "\n"))
	}
	why := ""
	if code != 0 && len(j.said) > 0 {
		why = ": " + j.said[len(j.said)-1]
	}
	j.lab.addLine("    %s's command ends with %d%s", j.who, j.cmd.ProcessState.ExitCode(), why)
	require.Equal(t, code, j.cmd.ProcessState.ExitCode(), strings.Join(j.said, "\n"))
}

// sendLine types a line at the board's console, or whatever the job reads.
func (j *job) sendLine(line string) {
	j.lab.t.Helper()
	j.lab.addLine("    %s types: %s", j.who, line)
	_, err := io.WriteString(j.stdin, line+"\n")
	require.NoError(j.lab.t, err)
}

// closeInput presses Ctrl-D.
func (j *job) closeInput() { require.NoError(j.lab.t, j.stdin.Close()) }

// interrupt presses Ctrl-C.
func (j *job) interrupt() { require.NoError(j.lab.t, j.cmd.Process.Signal(syscall.SIGINT)) }

// allOutput is everything that anybody has read.
func (l *lab) allOutput() (all []string) {
	for _, j := range l.jobs {
		j.mu.Lock()
		all = append(all, j.said...)
		j.mu.Unlock()
	}
	return all
}
