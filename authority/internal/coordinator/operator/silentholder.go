package operator

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/generic/textlist"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// maxAdvisedJobs is how many waiting jobs one sentence names.
const maxAdvisedJobs = 5

// Aftermath says what becomes of a scope when the lease of a silent node has ended.
type Aftermath string

// The aftermaths.
const (
	AftermathOpen    Aftermath = "open"
	AftermathReset   Aftermath = "reset"   // it is blocked until it has been reset
	AftermathTimed   Aftermath = "timed"   // it is blocked for the time of reopen_after
	AftermathBlocked Aftermath = "blocked" // it is closed until somebody reopens it
)

// DescribeScope returns a sentence without its period. For AftermathTimed, a view adds the time.
func (a Aftermath) DescribeScope() string {
	switch a {
	case AftermathOpen:
		return "The scope stays open"
	case AftermathReset:
		return "The scope is then blocked until it has been reset"
	case AftermathTimed:
		return "The scope is then blocked, and reopens by itself"
	case AftermathBlocked:
	}
	return "The scope is then blocked until an operator has checked what the holder left behind"
}

// SilenceForecast is what happens if the node of a holder stays silent, and nobody acts.
type SilenceForecast struct {
	Lease     lease.Lease
	EndsAt    time.Time
	Aftermath Aftermath
	// DecidedAt is the time of Queue. With AftermathTimed the scope reopens then.
	DecidedAt time.Time
	// Queue has only what becomes of the waiting requests.
	Queue Forecast
}

// ForecastSilence is a dry run of the time in which a silent holder loses its lease. held are the leases of one
// scope that p reads. It returns nil, and reads nothing, if no holder is silent. Of several, it takes the one
// whose session has expired first.
func (c *Coordinator) ForecastSilence(ctx context.Context, p access.Person, held []lease.Lease, sessions map[string]lease.Session) (*SilenceForecast, error) {
	facts := c.Facts()
	silent := slices.DeleteFunc(slices.Clone(held), func(l lease.Lease) bool {
		return l.Session == "" || l.State == lease.Draining || facts.Alive(sessions[l.Session])
	})
	if len(silent) == 0 {
		return nil, nil
	}
	first := slices.MinFunc(silent, func(a, b lease.Lease) int {
		return sessions[a.Session].ExpiresAt.Compare(sessions[b.Session].ExpiresAt)
	})
	f, err := c.newForecaster(ctx, p, first.Scope)
	if err != nil {
		return nil, err
	}
	for _, l := range silent {
		if err := c.cfg.Engine.AddEffects(ctx, f.DryRun, l); err != nil {
			return nil, err
		}
	}
	return f.forecastSilence(first, facts.Now.Add(c.cfg.Engine.History().Pause))
}

func (f *forecaster) forecastSilence(l lease.Lease, pauseEnd time.Time) (*SilenceForecast, error) {
	if err := f.advanceToLeaseEnd(l, pauseEnd); err != nil {
		return nil, err
	}
	ended := f.Leases[l.ID]
	if ended.State != lease.Ended { // it had ended before the copy was read
		return nil, nil
	}
	aftermath, err := f.advanceThroughBlock(l)
	if err != nil {
		return nil, err
	}
	out := &SilenceForecast{
		Lease:     f.view.Lease(l),
		EndsAt:    ended.EndedAt,
		Aftermath: aftermath,
		DecidedAt: f.Facts().Now,
		Queue:     Forecast{Partial: f.Partial},
	}
	f.compareQueues(&out.Queue)
	return out, nil
}

// advanceTo lets the time pass until at, if that is ahead, while the node of l stays silent.
func (f *forecaster) advanceTo(at time.Time, l lease.Lease) error {
	return f.Advance(max(at.Sub(f.Facts().Now), 0), l.Session)
}

// advanceToLeaseEnd stops at the first time at which the rules end l.
func (f *forecaster) advanceToLeaseEnd(l lease.Lease, pauseEnd time.Time) error {
	policy := f.policy(f.Scopes[l.Scope])
	session := f.Session(l.Session)
	withoutGrace := session
	withoutGrace.Grace = 0
	earlyEnd := f.Facts().ForecastEnd(policy, l, withoutGrace) // a grant to a waiting request may cut the grace
	end := f.Facts().ForecastEnd(policy, l, session)
	for _, at := range []time.Time{pauseEnd, earlyEnd, end} {
		if err := f.advanceTo(at, l); err != nil || f.Leases[l.ID].State == lease.Ended {
			return err
		}
	}
	return f.Settle() // a lease that has reached its limit drains first
}

// advanceThroughBlock does what the sweeper does after the end of l, until time alone changes nothing more.
func (f *forecaster) advanceThroughBlock(l lease.Lease) (Aftermath, error) {
	if f.IsOpen(l.Scope) {
		return AftermathOpen, nil
	}
	// This cancels the time if a heartbeat has reported a write that needs a check.
	if _, err := f.Run(decide.ReopenAfterTime(l.Scope, "", 0)); err != nil {
		return "", err
	}
	record := f.Scopes[l.Scope]
	policy := f.policy(record)
	unsettled := f.ListUnsettled(l.Scope)
	if block, isTimed := f.Facts().FindTimedBlock(policy, record, unsettled); isTimed {
		if err := f.advanceTo(block.ReopensAt, l); err != nil {
			return "", err
		}
		_, err := f.Run(decide.ReopenAfterTime(l.Scope, block.ID, block.After))
		return AftermathTimed, err
	}
	if record.State == lease.Blocked && policy.ResetsBlockedScope() {
		return AftermathReset, nil
	}
	_, reportDue := f.Facts().FindDueReport(record, unsettled)
	return AftermathBlocked, f.advanceTo(reportDue, l)
}

// adviseSilence says what happens to a silent holder, to its scope and to the waiting jobs, and when.
func adviseSilence(x Explanation) []string {
	s := x.Silence
	if s == nil {
		return nil
	}
	end := fmt.Sprintf("If node %s stays silent, %s loses its lease at %s, in %s.",
		s.Lease.Node, s.Lease.Holder, formatTime(s.EndsAt), coordinator.RoundForDisplay(s.EndsAt.Sub(x.Now)))
	at := formatTime(s.DecidedAt)
	aftermath := s.Aftermath.DescribeScope()
	if s.Aftermath == AftermathTimed {
		aftermath += " at " + at + " (reopen_after)"
	}
	return slices.Concat(
		[]string{end + " " + aftermath + "."},
		describeJobs("Jobs that start at "+at, s.Queue.Granted),
		describeJobs("Jobs that fail at "+at+", unless they have --patient", s.Queue.Parked),
		describeJobs("Jobs that fail by "+at, s.Queue.Failed),
		describeJobs("Jobs that keep waiting", s.Queue.Waiting),
	)
}

// describeJobs returns one sentence, or none if there is no waiter.
func describeJobs(label string, waiters []waitqueue.Waiter) []string {
	if len(waiters) == 0 {
		return nil
	}
	var names []string
	for _, w := range waiters {
		names = append(names, w.Holder.String())
	}
	return []string{label + ": " + textlist.JoinFirst(names, maxAdvisedJobs, ", ") + "."}
}
