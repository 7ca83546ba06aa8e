package resethook

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Config is what a Runner needs. Its program must call Supervise when its first argument is
// SuperviseCommand.
type Config struct {
	Node       string
	Hooks      []Hook       // the first that matches counts
	Self       node.Binding // this process: what Watch holds ends with it
	Clock      clock.Clock
	Log        *zap.Logger
	Registerer prometheus.Registerer
	// ArmWatchdog has this process killed, and its hooks with it, if it is paused past the deadline
	// of a hold (DESIGN 6.7). It may be nil.
	ArmWatchdog func(ownership.Key) (stop func())
	// FindFormerHook returns the hook that a held scope had at its grant, if Hooks has another or none. It
	// may be nil.
	FindFormerHook func(scope.Scope) (Hook, bool)
}

// Runner runs reset hooks. Use New.
type Runner struct {
	cfg   Config
	runs  *prometheus.CounterVec
	wake  chan struct{}
	hooks atomic.Pointer[[]Hook]
}

var _ keeper.Cleaner = (*Runner)(nil)

// New returns a Runner. Its hooks must be valid.
func New(cfg Config) *Runner {
	c := &Runner{
		cfg:  cfg,
		wake: make(chan struct{}, 1),
		runs: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_sidecar_reset_hooks_total",
			Help: "Reset hooks that have run.",
		}, []string{"result"}),
	}
	for _, result := range []node.ResetResult{node.ResetDone, node.ResetFailed, node.ResetTimedOut, node.ResetInterrupted} {
		c.runs.WithLabelValues(string(result))
	}
	cfg.Registerer.MustRegister(c.runs)
	c.hooks.Store(&cfg.Hooks)
	return c
}

func (c *Runner) Cleans(s scope.Scope) bool {
	_, ok := c.findHook(s)
	return ok
}

// errTimeout is the cause of a context whose hook has timed out.
var errTimeout = errors.New("timed out")

// killTimeout is how long a supervisor may take to end everything. It is not killed after that: it adopts
// what the processes that are left start, so that they can be found.
const killTimeout = 5 * time.Second

// errStillRuns says that processes of a hook have outlived killTimeout.
var errStillRuns = errors.New("its processes have not ended after KILL")

// Clean implements keeper.Cleaner: it returns when nothing of the hook runs any more, or killTimeout after
// its timeout or the end of ctx.
func (c *Runner) Clean(ctx context.Context, t ownership.Term) node.Reset {
	h, ok := c.findHook(t.Scope)
	if !ok {
		return node.Reset{Result: node.ResetFailed, Note: "no reset hook is configured"}
	}
	if c.cfg.ArmWatchdog != nil {
		defer c.cfg.ArmWatchdog(t.Key)()
	}
	began := c.cfg.Clock.Boot()
	timed, cancel := context.WithTimeoutCause(ctx, h.Timeout, errTimeout)
	defer cancel()
	var out tailBuffer
	err := c.runHook(timed, h, t, &out)
	done := toResetResult(ctx, timed, h, err, out.lastLine())
	done = addSandboxAdvice(done)
	c.runs.WithLabelValues(string(done.Result)).Inc()
	level := zap.InfoLevel
	if done.Result != node.ResetDone {
		level = zap.WarnLevel
	}
	c.cfg.Log.Log(level, "reset hook", zap.Stringer("scope", t.Scope), zap.String("node", c.cfg.Node), zap.Stringer("epoch", t.Epoch),
		zap.String("state", string(done.Result)), zap.String("note", done.Note), zap.Duration("took", c.cfg.Clock.Boot().Sub(began)),
		zap.String("output", out.String()))
	return done
}

// toResetResult classifies the end of a hook. ctx is that of the lease, and timed adds the hook's
// timeout.
func toResetResult(ctx, timed context.Context, h Hook, err error, last string) node.Reset {
	var exit *exec.ExitError
	r := node.Reset{Result: node.ResetFailed}
	switch {
	case err == nil:
		return node.Reset{Result: node.ResetDone}
	case ctx.Err() != nil:
		return node.Reset{Result: node.ResetInterrupted, Note: "the lease ended first"}
	case context.Cause(timed) == errTimeout:
		r = node.Reset{Result: node.ResetTimedOut, Note: fmt.Sprintf("timed out after %s", h.Timeout)}
	case errors.As(err, &exit):
		r.Note = fmt.Sprintf("exit code %d", exit.ExitCode())
	default:
		r.Note = err.Error()
	}
	if last != "" {
		r.Note += ": " + last
	}
	return r
}

// runHook starts the hook below a supervisor, which ends it as a whole: when it is
// told to, and when this process dies.
func (c *Runner) runHook(ctx context.Context, h Hook, t ownership.Term, out *tailBuffer) error {
	cmd := exec.Command(selfExe, append([]string{SuperviseCommand, strconv.Itoa(os.Getpid())}, h.Command...)...)
	cmd.Args[0] = os.Args[0]
	cmd.Env = append(os.Environ(), "FORGEYARD_SCOPE="+t.Scope.String(), "FORGEYARD_LEASE="+t.Lease, "FORGEYARD_EPOCH="+t.Epoch.String(),
		"FORGEYARD_SLOTS="+strings.ReplaceAll(string(t.Grant.Slots), ",", " "), node.ResetHookVariable(t.Lease))
	for name, value := range t.Grant.Labels.Variables("FORGEYARD_") {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	cmd.WaitDelay = killTimeout // for its output
	started, ended := make(chan error, 1), make(chan error, 1)
	go func() {
		runtime.LockOSThread() // the death signal fires when the thread that forked ends
		defer runtime.UnlockOSThread()
		err := ctx.Err()
		if err == nil {
			err = cmd.Start()
		}
		started <- err
		if err == nil {
			ended <- cmd.Wait()
		}
	}()
	if err := <-started; err != nil {
		return err
	}
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
		return terminateSupervisor(cmd.Process, ended)
	}
}

// terminateSupervisor always returns an error: a hook that has left a process until now has not succeeded.
func terminateSupervisor(supervisor *os.Process, ended <-chan error) error {
	_ = supervisor.Signal(syscall.SIGTERM) // it may have ended
	late, cancel := context.WithTimeout(context.Background(), killTimeout)
	defer cancel()
	select {
	case err := <-ended:
		return cmp.Or(err, context.Canceled)
	case <-late.Done():
		return errStillRuns
	}
}
