package machine

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/site"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
)

const (
	beginRetry  = time.Second
	beginWait   = 10 * time.Second // beyond the wait of the job
	reportEvery = 10 * time.Second
)

// attempt is a job that executes the request of an idempotency key, as `forgeyard once` does. It stands
// for the part of the sidecar that keeps attempts, too.
type attempt struct {
	job      *Job
	id       string
	executed bool
}

func (m *Machine) startAttempt(j *Job) {
	a := &attempt{job: j, id: m.dice.ULID(m.clocks.Now())}
	j.attempt = a
	j.actor.After(0, a.requestBegin)
	m.agenda.After(reportEvery, a.keepReporting)
}

func (a *attempt) caller() idempotency.Caller {
	name := idempotency.Name{Tenant: site.Tenant, Operation: "publish", Subject: "shop", Key: a.job.plan.Key}
	return idempotency.Caller{Name: name, Digest: idempotency.Digest{1}}
}

// requestBegin asks until the authority has decided, or the wait is over.
func (a *attempt) requestBegin() {
	j := a.job
	if j.State != Waiting {
		return
	}
	if j.host.agenda.Now() > j.startedAt+j.plan.Wait+beginWait {
		j.giveUp()
		return
	}
	j.actor.After(beginRetry, a.requestBegin)
	j.host.callAuthority(func(ctx context.Context, c *connection) func() {
		answer, _ := c.conn.BeginKey(ctx, idempotency.BeginRequest{Caller: a.caller(), Attempt: a.id, Lineage: j.parent.lineageAtNode()}) // an error has no code
		return func() { j.actor.After(0, func() { a.onResponse(answer) }) }
	})
}

func (a *attempt) onResponse(answer idempotency.Answer) {
	j := a.job
	if j.State != Waiting {
		return
	}
	j.Refusal = answer.Reason
	switch answer.Code {
	case idempotency.Begun:
		j.host.notes.Say("%s executes the key %s", j, j.plan.Key)
		j.State, a.executed = Working, true
		j.host.judge.CheckExecution(j.plan.Job, *answer.Record, j.startedAt)
		j.actor.After(j.plan.Each, a.finish)
	case idempotency.Replayed:
		j.host.notes.Count(story.KeyReplayed)
		a.finish()
	case idempotency.Running, idempotency.IsUnknown:
		j.giveUp()
	default:
		j.elsewhere = answer.Reason == lease.OtherSite
		if j.elsewhere {
			j.giveUp()
		}
	}
}

func (a *attempt) finish() {
	if a.job.isPausedFromOutside() {
		a.job.actor.After(time.Second, a.finish)
		return
	}
	a.job.setFinalState(Done)
	a.job.giveUp()
	a.reportOutcome()
}

// keepReporting sends the outcome whenever the database lacks it, also after a restore.
func (a *attempt) keepReporting() {
	a.job.host.agenda.After(reportEvery, a.keepReporting)
	a.reportOutcome()
}

func (a *attempt) reportOutcome() {
	if !a.job.Ended() || !a.job.host.Site.IsAttemptInProgress(a.id) {
		return
	}
	request := idempotency.CompleteRequest{Caller: a.caller(), Attempt: a.id}
	switch {
	case !a.executed:
		request.Outcome.State, request.Rerun = idempotency.FailedTerminal, true
	case a.job.State != Done:
		request.Outcome.State = idempotency.Unknown
	case a.job.plan.Fails:
		request.Outcome.State = idempotency.FailedTerminal
	default:
		request.Outcome.State = idempotency.Succeeded
	}
	a.job.host.callAuthority(func(ctx context.Context, c *connection) func() {
		_, _ = c.conn.CompleteKey(ctx, request) // the next report follows
		return func() {}
	})
}

// callAuthority sends one request that is not the node core's, if the sidecar is connected.
func (m *Machine) callAuthority(serve func(context.Context, *connection) func()) {
	p := m.process
	p.After(0, func() {
		c := p.uplink.current
		if p.isServing() && p.uplink.isUsable() {
			c.toReplica(func(ctx context.Context) func() { return serve(ctx, c) })
		}
	})
}
