package sidecar

import (
	"fmt"
	"os"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/internal/process/resethook"
	"github.com/forgeyard/concurrency/sidecar/internal/required"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/targets"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// CleaningConfig is a reset hook: a command that returns a scope to the state that its next holder
// expects.
type CleaningConfig struct {
	Match   string        `config:"match"`   // scope pattern. The first hook that matches runs; required
	Command []string      `config:"command"` // program and arguments; required
	Timeout time.Duration `config:"timeout"` // time after which the hook has failed; required
	Every   time.Duration `config:"every"`   // interval of health checks of idle devices, at least 10s. It also turns on retries of a failed reset. Without it there are no checks, and a failed reset quarantines the scope
}

func (c Config) parseResetHooks() ([]resethook.Hook, error) {
	var p conffile.Problems
	out := make([]resethook.Hook, len(c.Cleaning))
	for i, conf := range c.Cleaning {
		at := fmt.Sprintf("[%d]", i)
		match, err := scope.ParsePattern(conf.Match)
		p.Add(at+".match", err)
		out[i] = resethook.Hook{Match: match, Command: conf.Command, Timeout: conf.Timeout, Every: conf.Every}
		p.Add(at, out[i].Validate())
	}
	return out, p.Err()
}

func (s *Sidecar) newResetHookRunner() (*resethook.Runner, error) {
	hooks, err := s.cfg.parseResetHooks()
	if err != nil {
		return nil, err
	}
	self, err := observe.Identify(os.Getpid())
	if err != nil {
		return nil, err
	}
	return resethook.New(required.Fields(resethook.Config{
		Node:           s.cfg.Node,
		Hooks:          hooks,
		Self:           node.Binding{Process: node.Process(self)},
		Clock:          s.clock,
		Log:            s.log,
		Registerer:     s.reg,
		ArmWatchdog:    s.watchHoldDeadline,
		FindFormerHook: s.findFormerHook,
	})), nil
}

// declareResetHooks returns what each registration says about the hooks.
func (s *Sidecar) declareResetHooks() []uplink.ResetHook {
	var out []uplink.ResetHook
	for _, h := range s.resetHooks.Hooks() {
		out = append(out, uplink.ResetHook{Match: h.Match.String(), Heals: h.Heals()})
	}
	return out
}

func (s *Sidecar) watchHoldDeadline(key ownership.Key) (stop func()) {
	return s.watchdog.Watch(key, func() boottime.Instant { return s.gate.Term(key).Deadline })
}

// findFormerHook returns the hook of a scope that is still held under a lease of a former configuration.
func (s *Sidecar) findFormerHook(of scope.Scope) (resethook.Hook, bool) {
	return s.former.Load().FindHook(of, s.isLeaseHeld)
}

func (s *Sidecar) isLeaseHeld(id string) bool {
	if s.keeper == nil { // the holds are being restored, and the gate has none yet
		return true
	}
	for _, e := range s.gate.View().Holds {
		if e.Term.Lease == id {
			return true
		}
	}
	return false
}

// checkTarget rejects a provider whose URL has changed under a lease at a restart.
func (s *Sidecar) checkTarget(t ownership.Term, provider string) error {
	return s.former.Load().CheckProvider(t, provider)
}

// loadFormerTargets finds where the stored leases differ from the configuration.
func (s *Sidecar) loadFormerTargets() error {
	left, err := s.cache.Load()
	if err != nil {
		return fmt.Errorf("restore holds: %w", err)
	}
	s.former.Store(new(targets.Load(s.cfg.DataDir, s.first.targets, left.Holds, s.log.With(zap.String("node", s.cfg.Node)))))
	return nil
}
