package machine

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/site"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// checkTimeout bounds each request of a check to the authority.
const checkTimeout = 5 * time.Second

// notNamed is what a check has seen of an effect that it says nothing about.
const notNamed = "the check has not named it"

// check is the part of a job that stands for `forgeyard run --check`. Each check is a job of its own.
type check struct {
	parked string // of a job with a check: why its request is parked

	forJob   *Job // of a check
	evidence *node.Evidence
	asking   bool
}

// startChecksIfBlocked starts a check of each scope of a job that a block has parked or refused.
func (j *Job) startChecksIfBlocked(n *node.Notice) {
	if !j.plan.Check || j.State != Waiting {
		return
	}
	var place ownership.Place
	if n.Place != nil {
		place = *n.Place
	}
	awaitsReports := place.ParkedFor == lease.HistoryCut && j.plan.Patient
	isBlocked := place.ParkedFor == lease.ScopeBlocked || place.ParkedFor == lease.ScopeReopening || awaitsReports
	isNewlyParked := isBlocked && place.Parked != j.check.parked
	j.check.parked = place.Parked
	if !isNewlyParked && n.Reason != ownership.Blocked {
		return
	}
	for _, name := range j.plan.Scopes {
		j.actor.After(0, func() {
			c := j.host.Run(story.Run{Job: j.plan.Job + "-check", Scopes: []string{name}, Wait: j.plan.Wait, Calls: 1}, nil)
			c.purpose, c.check.forJob = lease.Reconcile, j
		})
	}
}

// checkedRequest returns the request of the job for which j is a check, or nil.
func (j *Job) checkedRequest() *node.Request {
	if j.check.forJob == nil {
		return nil
	}
	return new(j.check.forJob.buildRequest().Request)
}

// noteCheck tells the judge for which job leases are asked.
func (w *watch) noteCheck(leases []string, job *node.Request) {
	scopes := []scope.Scope{job.Scope}
	for _, a := range job.More {
		scopes = append(scopes, a.Scope)
	}
	w.judge.ChecksFor(leases, scopes)
	if job.Override != "" {
		w.judge.OverridesFreezes(leases)
	}
}

// hasCheckStep reports whether j is a check that has yet to read the evidence, or has made its calls.
func (j *Job) hasCheckStep() bool {
	return j.check.forJob != nil && (j.check.evidence == nil || j.callsLeft <= 0)
}

func (j *Job) takeCheckStep() {
	switch {
	case j.check.asking:
	case j.check.evidence == nil:
		j.askAuthority(j.readEvidence)
	default:
		j.askAuthority(j.reopenScope)
	}
}

// askAuthority runs serve at a replica, and then what that returns. Without a response the check gives up.
func (j *Job) askAuthority(serve func(context.Context, *connection) func()) {
	j.check.asking = true
	answered := false
	j.actor.After(checkTimeout, func() {
		if !answered && j.State == Working {
			j.finishWork()
		}
	})
	j.callSidecar(func(s *stream) {
		c := s.uplink.current
		if !s.uplink.isUsable() {
			return
		}
		c.toReplica(func(ctx context.Context) func() {
			then := serve(ctx, c)
			return func() {
				j.actor.After(0, func() {
					if !answered && j.State == Working {
						answered, j.check.asking = true, false
						then()
					}
				})
			}
		})
	})
}

func (j *Job) readEvidence(ctx context.Context, c *connection) func() {
	found, err := c.conn.Evidence(ctx, site.Scope(j.plan.Scopes[0]).String())
	if err != nil || !found.MayCheck {
		return j.finishWork
	}
	j.grants[0].CheckEvidence(found.Effects)
	return func() {
		j.host.notes.Count(story.CheckStarted)
		j.host.notes.Say("%s runs under %s", j, j.grants[0])
		j.grants[0].CheckOrdinal(j.check.forJob.plan, j.startedAt)
		j.check.evidence = &found
		j.doNextStep()
	}
}

func (j *Job) reopenScope(ctx context.Context, c *connection) func() {
	found := node.Finding{Reopen: true, Seen: "the check has passed"}
	var succeeded []effect.Effect
	for _, e := range j.check.evidence.Effects {
		switch {
		case !e.Unresolved():
		case j.check.forJob.plan.Finds && e.Effect.IsCommand():
			found.Resolutions = append(found.Resolutions, lease.Resolution{Effect: e.Effect.ID, Outcome: effect.Succeeded, Seen: "found"})
			succeeded = append(succeeded, e.Effect)
		default:
			found.Resolutions = append(found.Resolutions, lease.Resolution{Effect: e.Effect.ID, Outcome: effect.Unknown, Seen: notNamed})
		}
	}
	g := j.grants[0]
	status := c.node.Status()
	sentAt := c.agenda.Now()
	g.NoteChecked(found.Resolutions)
	ref := node.LeaseRef{Scope: g.Scope(), Lease: j.leases[0].id, Epoch: uint64(j.leases[0].epoch)}
	a, err := c.conn.Do(ctx, node.Command{
		ID:      c.dice.ULID(c.clocks.Now()),
		Session: status.Session,
		Nonce:   status.Nonce,
		Resolve: &node.ResolveCommand{LeaseRef: ref, Finding: found},
	})
	if err != nil || a.Code != lease.Done {
		return j.finishWork
	}
	return func() {
		j.host.notes.Count(story.CheckPassed)
		j.host.judge.AcknowledgeFound(succeeded, sentAt)
		j.finishWork()
		j.check.forJob.askAgainIfRefused()
	}
}

// askAgainIfRefused starts a copy of a job that was not patient, after its check has passed.
func (j *Job) askAgainIfRefused() {
	if j.State == Refused {
		again := j.plan
		again.Job, again.Check = again.Job+"-again", false
		j.host.Run(again, nil)
	}
}

// checkLearned judges I7 for an outcome that the journal learns from the authority: the silence of a check
// is no outcome, and settles no key.
func (p *process) checkLearned(r lease.Resolution) {
	e := p.journal.findEntry(r.Effect)
	if r.Seen != notNamed || e == nil {
		return
	}
	if r.Outcome != effect.Unknown || e.Key != "" {
		p.judge.Break("I7", "%s settles an effect as %s, and no check has named it", p.name, r.Outcome)
	}
}
