package resethook

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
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

// Config is what a Cleaner needs. Its program must call Supervise when its first
// argument is SuperviseCommand.
type Config struct {
	Node       string
	Hooks      []Hook       // the first that matches counts
	Self       node.Binding // this process: what Watch holds ends with it
	Clock      clock.Clock
	Log        *zap.Logger
	Registerer prometheus.Registerer
	// Leash has this process killed, and its hooks with it, if it stands still past the deadline of a
	// hold (DESIGN 6.7). It may be nil.
	Leash func(ownership.Key) (stop func())
}

// Cleaner runs reset hooks. Use New.
type Cleaner struct {
	cfg  Config
	runs *prometheus.CounterVec
	wake chan struct{}
}

var _ keeper.Cleaner = (*Cleaner)(nil)

// New returns a Cleaner; its hooks must be valid.
func New(cfg Config) *Cleaner {
	c := &Cleaner{cfg: cfg, wake: make(chan struct{}, 1), runs: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "forgeyard_sidecar_reset_hooks_total", Help: "Reset hooks that were run, by result.",
	}, []string{"result"})}
	cfg.Registerer.MustRegister(c.runs)
	return c
}

// Cleans implements keeper.Cleaner.
func (c *Cleaner) Cleans(s scope.Scope) bool {
	_, ok := c.find(s)
	return ok
}

// errTimeout is the cause of a context whose hook has had its time.
var errTimeout = errors.New("timed out")

// killPatience is how long a supervisor may take to end everything before it is
// killed itself.
const killPatience = 5 * time.Second

// Clean implements keeper.Cleaner: it returns when nothing of the hook runs any
// more.
func (c *Cleaner) Clean(ctx context.Context, t ownership.Term) node.Reset {
	h, ok := c.find(t.Scope)
	if !ok {
		return node.Reset{Result: node.ResetFailed, Note: "no reset hook is configured"}
	}
	if c.cfg.Leash != nil {
		defer c.cfg.Leash(t.Key)()
	}
	began := c.cfg.Clock.Boot()
	timed, cancel := context.WithTimeoutCause(ctx, h.Timeout, errTimeout)
	defer cancel()
	var out tail
	err := c.run(timed, h, t, &out)
	done := verdict(ctx, timed, h, err, out.last())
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

// verdict says what became of a run; ctx is that of the lease.
func verdict(ctx, timed context.Context, h Hook, err error, last string) node.Reset {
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

// run starts the hook below a supervisor, which ends it as a whole: when it is
// told to, and when this process dies.
func (c *Cleaner) run(ctx context.Context, h Hook, t ownership.Term, out *tail) error {
	cmd := exec.CommandContext(ctx, self, append([]string{SuperviseCommand, strconv.Itoa(os.Getpid())}, h.Command...)...)
	cmd.Args[0] = os.Args[0]
	cmd.Env = append(os.Environ(), "FORGEYARD_SCOPE="+t.Scope.String(), "FORGEYARD_LEASE="+t.Lease, "FORGEYARD_EPOCH="+t.Epoch.String())
	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = killPatience
	ended := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // the death signal fires when the thread that forked ends
		defer runtime.UnlockOSThread()
		ended <- cmd.Run()
	}()
	return <-ended
}
