package sidecar

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/shared/transport/identity"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/internal/process/onejob"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// JobConfig makes a sidecar serve one job and end with it, as in a pod or on a hosted runner.
type JobConfig struct {
	Enabled      bool          `config:"enabled"`       // serve one job, and exit with it
	PIDFile      string        `config:"pid_file"`      // file to which the job writes its process id. Without it, only a signal stops the sidecar
	StartTimeout time.Duration `config:"start_timeout"` // timeout for the enrolment during an outage, and for the job to write `job.pid_file`
	StopTimeout  time.Duration `config:"stop_timeout"`  // timeout for the last requests of the job, after a signal or the exit of its process
}

func (j JobConfig) validate(p *conffile.Problems) {
	if !j.Enabled {
		if j.PIDFile != "" {
			p.Addf("job.pid_file", "%q: needs job.enabled: true", j.PIDFile)
		}
		return
	}
	if j.StartTimeout <= 0 {
		p.Addf("job.start_timeout", "%s: must be above 0", j.StartTimeout)
	}
	if j.StopTimeout <= 0 {
		p.Addf("job.stop_timeout", "%s: must be above 0", j.StopTimeout)
	}
}

// nodeName is the name that the authority knows. The sidecar of a job gets its name from another
// system, which may allow longer ones.
func (c Config) nodeName() string {
	if c.Job.Enabled {
		return identity.ShortenName(c.Node)
	}
	return c.Node
}

// Run serves until ctx ends, then stops the servers, the keeper and the files, in that order. The
// sidecar of one job (JobConfig) serves until that job has ended, and ends its holds before it
// stops.
func (s *Sidecar) Run(ctx context.Context) error {
	if !s.cfg.Job.Enabled {
		return s.serveUntilDrained(ctx)
	}
	if s.cfg.Job.PIDFile != "" && observe.IsOwnProgramPID1() {
		s.close()
		return errors.New("job.pid_file: the sidecar cannot see the processes of other containers; in Kubernetes, set shareProcessNamespace: true for the pod")
	}
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	awaited := make(chan error, 1)
	go func() {
		defer end()
		awaited <- s.awaitJob(life, ctx.Done())
	}()
	err := s.serve(life)
	if life.Err() != nil && !s.isServing.Load() { // the job ended before the node had enrolled
		s.log.Warn("the job has ended, and the sidecar has not served it", zap.Error(err))
		err = nil
	}
	end()
	return errors.Join(<-awaited, err)
}

// awaitJob blocks until the job has ended and its holds have ended. A job that is still at work keeps its
// leases until they expire, because only then is its command known to have stopped.
func (s *Sidecar) awaitJob(ctx context.Context, stop <-chan struct{}) error {
	err := s.newJob(ctx).Await(ctx, stop)
	if errors.Is(err, onejob.ErrStillAtWork) {
		s.log.Warn("the sidecar ends, and the leases of the job expire by their own time", zap.Error(err))
		return nil
	}
	if s.isServing.Load() && ctx.Err() == nil {
		s.endDetachedHolds(ctx)
	}
	return err
}

func (s *Sidecar) newJob(ctx context.Context) onejob.Job {
	c := s.cfg.Job
	return onejob.Job{
		PIDFile:      c.PIDFile,
		StartTimeout: c.StartTimeout,
		StopTimeout:  c.StopTimeout,
		Clock:        s.clock,
		Log:          s.log,
		Busy:         func() bool { return s.hasActiveCallers(ctx) },
		IsOutage:     s.isOutageInGrace,
		Follow: func(pid int) func() bool {
			job, _ := observe.Identify(pid) // one that /proc hides runs while its pid is in use
			return func() bool { return job.State() != observe.Gone }
		},
	}
}

// hasActiveCallers reports whether a caller holds, waits for or executes something. A detached hold has no
// caller, and counts only while a request runs under it.
func (s *Sidecar) hasActiveCallers(ctx context.Context) bool {
	if !s.isServing.Load() {
		return false
	}
	held, _ := s.keeper.Holds(ctx) // it fails only when the sidecar stops
	return len(s.once.Running()) > 0 || slices.ContainsFunc(held, func(h node.Held) bool {
		over := h.Term.State == ownership.Releasing || h.Term.State == ownership.Lost || h.Term.State == ownership.Unowned
		return h.InFlight > 0 || h.Binding.Detach == 0 && !over
	})
}

// endDetachedHolds ends the detached holds, as the end of their time would. It blocks until the authority has
// every release and every outcome, or cannot get them any more.
func (s *Sidecar) endDetachedHolds(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.lastReportTimeout())
	defer cancel()
	s.awaitReports(ctx, func(ctx context.Context) bool {
		s.abandonDetachedHolds(ctx) // each time, because one may have been granted since
		return !s.once.Busy() && s.hasReportedLeases(ctx)
	})
}

func (s *Sidecar) abandonDetachedHolds(ctx context.Context) {
	held, _ := s.keeper.Holds(ctx) // it fails only when the wait is over
	for _, h := range held {
		isEnding := h.Term.State == ownership.Releasing || h.Term.State == ownership.Lost
		if h.Binding.Detach > 0 && !isEnding {
			s.keeper.Abandon(h.Term.Key)
		}
	}
}

// A stop that no start follows is the last chance to tell the authority how the leases have ended. Without
// that, their scopes stay blocked. Any other stop leaves this to the next process.

const (
	// maxReportCheckPause is the longest time between two checks of what the authority still lacks.
	maxReportCheckPause = 500 * time.Millisecond
	// reportCheckTimeout bounds one request of such a check.
	reportCheckTimeout = 5 * time.Second
)

var (
	errGraceOver   = errors.New("the authority has not responded within session.ttl and session.grace")
	errNodeRevoked = errors.New("this node is revoked")
)

// lastReportTimeout is enough for requests in flight, and for an outage that begins with the stop.
func (c Config) lastReportTimeout() time.Duration {
	return c.SettleTimeout + c.maxPause()
}

// releaseAll is the stop with release_on_stop.
func (s *Sidecar) releaseAll(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.lastReportTimeout())
	defer cancel()
	var releasing sync.WaitGroup
	releasing.Go(func() { // it can block for longer than a report is possible
		if err := s.keeper.ReleaseAll(ctx); err != nil && ctx.Err() == nil {
			s.log.Warn("release on stop", zap.Error(err))
		}
	})
	s.awaitReports(ctx, s.hasReportedLeases)
	cancel()
	releasing.Wait()
}

// awaitReports blocks until isDone, or until the authority cannot be told any more.
func (s *Sidecar) awaitReports(ctx context.Context, isDone func(context.Context) bool) {
	pauses := clock.NewBackoff(confirmationPause, maxReportCheckPause, 0)
	for said := false; !isDone(ctx); {
		if !said && s.isOutageInGrace() {
			said = true
			s.log.Info("the sidecar stays until the authority has its releases and reports", zap.Duration("at_most", s.cfg.lastReportTimeout()))
		}
		err := s.checkMayStillReport()
		if err == nil {
			err = clock.Wait(ctx, s.clock, pauses.NextBackOff())
		}
		if err != nil {
			s.log.Warn("the authority has not confirmed the end of the leases, so their scopes may stay blocked; check `forgeyard blocked`", zap.Error(err))
			return
		}
	}
}

func (s *Sidecar) checkMayStillReport() error {
	switch {
	case s.uplink.IsRevoked():
		return errNodeRevoked
	case s.keeper.Status().ConfirmedAgo >= s.cfg.longestOutage():
		return errGraceOver
	}
	return nil
}

// isOutageInGrace reports whether renewals have stopped, and the grace is not over yet.
func (s *Sidecar) isOutageInGrace() bool {
	if !s.isServing.Load() || s.cfg.Session.Grace == 0 {
		return false
	}
	isUncertain := s.keeper.Status().ConfirmedAgo >= s.cfg.Session.UncertainAfter
	return isUncertain && s.checkMayStillReport() == nil
}

// hasReportedLeases reports whether the authority has the release of each lease. Of a lease that expired
// before its release, it needs the account instead.
func (s *Sidecar) hasReportedLeases(ctx context.Context) bool {
	held, err := s.keeper.Holds(ctx)
	if err != nil || slices.ContainsFunc(held, func(h node.Held) bool { return h.Term.State != ownership.Lost }) {
		return false
	}
	covers, err := s.cache.Covers() // a lease keeps its cover until it is settled
	if err == nil && len(covers) == 0 {
		return true
	}
	if !s.keeper.KnowsWhatIsLeft() {
		return false
	}
	set, err := s.fetchLeaseSet(ctx)
	return err == nil && !lacksReport(set, covers)
}

func (s *Sidecar) fetchLeaseSet(ctx context.Context) (node.Set, error) {
	r, err := s.keeper.Registration()
	if err != nil {
		return node.Set{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, reportCheckTimeout)
	defer cancel()
	return s.uplink.FetchSet(ctx, s.keeper.Status().Session, r.Nonce, nil, nil)
}

// lacksReport reports whether the authority still waits for something that this node can send.
func lacksReport(set node.Set, covers []node.Cover) bool {
	needsRelease := func(l node.SetLease) bool { return !l.IsDelegation() } // a delegation ends with the session
	needsAccount := func(l lease.Lease) bool {
		return !l.Accounted && slices.ContainsFunc(covers, func(c node.Cover) bool { return c.Lease == l.ID })
	}
	return set.Refused != "" || slices.ContainsFunc(set.Leases, needsRelease) || slices.ContainsFunc(set.Owed, needsAccount)
}

// lastReportTimeout bounds how long the report of stale writes may delay a stop.
const lastReportTimeout = 500 * time.Millisecond

// reportLastStaleWrites sends the totals that would be lost with this process.
func (s *Sidecar) reportLastStaleWrites(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lastReportTimeout)
	defer cancel()
	s.staleWrites.Report(ctx, s.uplink)
}
