package sites_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/history"
	"github.com/forgeyard/concurrency/shared/epoch"
)

// asJob is the argument with which this program is the command of a `forgeyard run`.
const asJob = "write-to"

// The providers, as the variables of a job name them.
const (
	plain   = "PLAIN"
	guarded = "GUARDED"
)

// The exit codes of `forgeyard run`.
const (
	busy    = 113
	lost    = 115
	refused = 117
	blocked = 118
)

// runJobCommand is the command of a job. It writes to a provider until its input ends, whatever the answers are.
func runJobCommand(to string) {
	fmt.Println("granted", os.Getenv("FORGEYARD_EPOCH"), os.Getenv("FORGEYARD_LEASE"))
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		defer stop()
		_, _ = io.Copy(io.Discard, os.Stdin) // any end of it will do
	}()
	for more := true; more; more = sleep(ctx, 300*time.Millisecond) {
		status := 0
		if req, err := http.NewRequest(http.MethodPut, os.Getenv("FORGEYARD_URL_"+to)+"/plans/it", nil); err == nil {
			if resp, err := http.DefaultClient.Do(req); err == nil {
				status = resp.StatusCode
				resp.Body.Close()
			}
		}
		fmt.Println("answered", status)
	}
}

// job is one `forgeyard run` of runJobCommand.
type job struct {
	w       *world
	in      io.Closer
	granted chan struct{} // closed when grant is set
	grant   history.Grant
	gone    chan struct{} // closed when code is set
	code    int

	mu      sync.Mutex
	answers []int    // the status of each write
	said    []string // by `forgeyard`
}

// tryStartJob starts a job, which waits for its scope for so long. Grants count for the judge, unless the
// provider has a guard.
func (w *world) tryStartJob(node *cluster.Sidecar, scope, to string, wait time.Duration) (*job, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	j := &job{w: w, granted: make(chan struct{}), gone: make(chan struct{}), grant: history.Grant{Scope: scope, Node: node.Node, Called: w.now()}}
	cmd := w.east.Command("run", "--socket", node.Socket, "--scope", scope, "--wait", wait.String(), "--", self, asJob, to)
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, time.Second
	out, theirs := io.Pipe()
	cmd.Stdout, cmd.Stderr = theirs, theirs
	j.in, err = cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		_ = cmd.Wait() // the code says it
		j.code = cmd.ProcessState.ExitCode()
		theirs.Close()
	}()
	go j.collectOutput(out, to == plain)
	return j, nil
}

func (j *job) collectOutput(out io.Reader, judged bool) {
	defer close(j.gone)
	for lines := bufio.NewScanner(out); lines.Scan(); {
		var status int
		j.mu.Lock()
		if _, err := fmt.Sscanf(lines.Text(), "answered %d", &status); err == nil {
			j.answers = append(j.answers, status)
		} else if _, err := fmt.Sscanf(lines.Text(), "granted %d %s", &j.grant.Epoch, &j.grant.Lease); err != nil {
			j.said = append(j.said, lines.Text())
		} else {
			j.grant.Returned = j.w.now()
			if judged {
				j.w.history.Granted(j.grant)
			}
			close(j.granted)
		}
		j.mu.Unlock()
	}
}

// waitForGrant waits until the job has got its scope or has ended without it.
func (j *job) waitForGrant() bool {
	select {
	case <-j.granted:
	case <-j.gone:
	}
	select {
	case <-j.granted:
		return true
	default:
		return false
	}
}

// keepsRunningFor waits for so long, and reports whether the job and ctx have not ended meanwhile.
func (j *job) keepsRunningFor(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-j.gone:
	case <-ctx.Done():
	}
	return false
}

func (j *job) generation() uint64 { return uint64(epoch.Epoch(j.grant.Epoch).Generation()) }

// String is what `forgeyard` has said so far.
func (j *job) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.grant.Scope + " at " + j.grant.Node + ": " + strings.Join(j.said, "\n")
}

// waitForStatus waits for a further write with such an answer. It reports false if the job ends first.
func (j *job) waitForStatus(wanted func(status int) bool) bool {
	j.mu.Lock()
	next := len(j.answers)
	j.mu.Unlock()
	for began := time.Now(); time.Since(began) < waitTimeout; sleep(j.w.Context(), 50*time.Millisecond) {
		j.mu.Lock()
		news := j.answers[next:]
		next = len(j.answers)
		j.mu.Unlock()
		if slices.ContainsFunc(news, wanted) {
			return true
		}
		select {
		case <-j.gone:
			return false
		default:
		}
	}
	return false
}

func isAccepted(status int) bool { return status == http.StatusNoContent }

// goesOn requires that the job still writes.
func (j *job) goesOn() {
	j.w.Helper()
	j.w.requireUnlessPaused(j.waitForStatus(isAccepted), "the holder does not write any more: %s", j)
}

// waitForExit waits until the job has ended by itself, and returns the exit code.
func (j *job) waitForExit() int {
	j.w.Helper()
	select {
	case <-j.gone:
	case <-time.After(waitTimeout):
		require.FailNow(j.w, "the job does not end", "%s", j)
	}
	return j.code
}

// finish lets the job end.
func (j *job) finish() int {
	j.w.Helper()
	j.in.Close()
	return j.waitForExit()
}

// startJob starts a job on a node and returns at once. A sidecar that the kernel has ended in a freeze is
// started again.
func (w *world) startJob(node *cluster.Sidecar, scope, to string, wait time.Duration) *job {
	w.Helper()
	require.NoError(w, node.Wake(w.Context()))
	j, err := w.tryStartJob(node, scope, to, wait)
	require.NoError(w, err)
	return j
}

// startHolder returns a job that has the scope and has written.
func (w *world) startHolder(node *cluster.Sidecar, scope, to string) (j *job) {
	w.Helper()
	w.retryUntilSuccess(func() error {
		j = w.startJob(node, scope, to, waitTimeout)
		if !j.waitForGrant() || !j.waitForStatus(isAccepted) {
			return fmt.Errorf("exit code %d: %s", j.finish(), j)
		}
		return nil
	})
	return j
}

func (s *site) startHolder(scope string) *job {
	s.w.Helper()
	return s.w.startHolder(s.nodes[0], scope, plain)
}

// requireGrant requires that a job gets the scope at this site. The job has ended when it returns.
func (s *site) requireGrant(scope string) *job {
	s.w.Helper()
	j := s.startHolder(scope)
	j.finish()
	return j
}

// requireDenial repeats a job on each node until it ends with this code and reason. A grant breaks a promise.
func (s *site) requireDenial(scope string, code int, why string) {
	s.w.Helper()
	for _, node := range s.nodes {
		s.w.retryUntilSuccess(func() error {
			j := s.w.startJob(node, scope, plain, time.Second)
			if j.waitForGrant() {
				s.w.exitOnViolation(fmt.Errorf("%s was granted %s with epoch %d, and had to hear %q", node.Node, scope, j.grant.Epoch, why))
			}
			if j.code != code || !strings.Contains(j.String(), why) {
				return fmt.Errorf("exit code %d instead of %d with %q: %s", j.code, code, why, j)
			}
			return nil
		})
	}
}

// awaitsAnswer requires that the site grants a scope to nobody, because it has not heard its standby.
func (s *site) awaitsAnswer(scope string) {
	s.w.Helper()
	s.requireDenial(scope, busy, s.name+" came back and has no response from "+s.other.name)
}

// sendsOn requires that the site refuses a scope, and names the other site.
func (s *site) sendsOn(scope string) {
	s.w.Helper()
	s.requireDenial(scope, refused, fmt.Sprintf("%s belongs to site %s (%s)", scope, s.other.name, s.other.address()))
}
