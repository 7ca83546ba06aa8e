package client

import (
	"cmp"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/ownership"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// Event is the state of a hold at one moment. For a hold with several scopes it is the
// worst state of any of them.
type Event struct {
	// Scope is the scope that the event is about.
	Scope  scope.Scope
	State  ownership.State
	Reason ownership.Reason
	Detail string
	// Cause is as in RefusedError or LostError, once the hold has ended.
	Cause string
	// Successor is the current holder, if that is another one.
	Successor *lease.Summary
	// UncertainAt is the time from which no new effect starts, unless the lease is renewed. It is zero if unknown.
	UncertainAt boottime.Instant
	// KillAt is when the command gets TERM, unless the lease is renewed.
	KillAt boottime.Instant
	// Deadline is when all connections are cut, unless the lease is renewed.
	Deadline boottime.Instant
	// Unknown counts the effects with an unknown outcome.
	Unknown int

	// RetryAfter is the time to retry after a quota or a rate has refused the request.
	RetryAfter time.Duration

	// Place is the position of a waiting request in the authority's queues.
	Place ownership.Place
	// StoreFailure says why the store of the authority fails while the request waits. Show it to the user.
	StoreFailure string

	// SupersededBy is the newer holder that replaces this one. If it is set, finish and release.
	SupersededBy string
	// EndsAt is when the lease ends even if it is renewed. It is zero if there is no such limit.
	EndsAt boottime.Instant
	// EndsWhy says why the lease ends at EndsAt, if that is known.
	EndsWhy string

	// GraceUntil is the time until which the hold may wait for a confirmation. If it is zero, the hold does not wait
	// beyond Deadline. See [Grace] and [Hold.SupervisePausable].
	GraceUntil boottime.Instant
	// uncertainSince identifies a period of uncertainty. Only the sidecar knows what the number means.
	uncertainSince int64
	// isSettling is true if no new effect starts.
	isSettling bool

	// sentAt is when the sidecar sent the event, or the Deadline if that is earlier.
	sentAt boottime.Instant
	// outlastsSilence is true if the sidecar keeps the hold while this process is frozen.
	outlastsSilence bool
}

// PauseID names the period of uncertainty for [Hold.ReportPaused]. It is zero if there is nothing to report.
func (e Event) PauseID() int64 { return e.uncertainSince }

// finalDeadline returns when the hold ends without another event.
func (e Event) finalDeadline() boottime.Instant { return max(e.Deadline, e.GraceUntil) }

// mergeEvents converts the events of all scopes of a hold into one. It also returns the first scope.
func (c *Client) mergeEvents(m *pb.HoldEvent) (e Event, first scope.Scope) {
	e = c.eventFromProto(m)
	first = e.Scope
	for _, other := range m.GetMore() {
		e = e.mergeWorst(c.eventFromProto(other))
	}
	e.StoreFailure = m.GetStoreFailure()
	e.outlastsSilence = m.GetOutlastsSilence()
	return e, first
}

// eventFromProto converts one event of the sidecar, without those of other scopes.
func (c *Client) eventFromProto(m *pb.HoldEvent) Event {
	now := c.clock.Boot()
	e := Event{
		State:        ownership.State(m.GetState()),
		Reason:       ownership.Reason(m.GetReason()),
		Detail:       m.GetDetail(),
		Unknown:      int(m.GetUnknownEffects()),
		SupersededBy: wire.FromSuperseding(m.GetSupersededByHolder(), m.GetSupersededBy()),
		EndsWhy:      m.GetEndsWhy(),
		Place:        queuePositionFromProto(m),
		RetryAfter:   m.GetRetryAfter().AsDuration(),
		Cause:        m.GetCause(),
		isSettling:   m.GetSettling(),
	}
	if m.GetDeadlineIn() != nil {
		e.KillAt = earlierOfReadings(now.Add(m.GetKillIn().AsDuration()), m.GetKillAtBoottime())
		e.Deadline = earlierOfReadings(now.Add(m.GetDeadlineIn().AsDuration()), m.GetDeadlineAtBoottime())
		e.sentAt = e.Deadline.Add(-m.GetDeadlineIn().AsDuration())
		e.UncertainAt = e.sentAt.Add(m.GetUncertainIn().AsDuration())
	}
	if m.GetGrace() != nil {
		e.GraceUntil, e.uncertainSince = e.Deadline.Add(m.GetGrace().AsDuration()), m.GetUncertainSince()
	}
	if m.GetEndsIn() != nil {
		since := now
		if e.sentAt.Before(e.Deadline) { // an event that is read late must not move the end
			since = e.sentAt
		}
		e.EndsAt = since.Add(m.GetEndsIn().AsDuration())
	}
	if s, err := scope.Parse(m.GetScope()); err == nil {
		e.Scope = s
	}
	if s, err := wire.FromSummary(m.GetHolder()); err == nil {
		e.Successor = s
	}
	return e
}

// maxTimerDelay is how late a process that runs can notice a deadline.
const maxTimerDelay = time.Second

// describeExpiry returns why a hold has ended whose deadline has passed. A lease that was renewed in
// time has reached a limit of its own.
func (e Event) describeExpiry(now boottime.Instant) string {
	if now.Before(e.UncertainAt) {
		return "it has reached its end time: " + cmp.Or(e.EndsWhy, "held for as long as the policy allows")
	}
	if now.Sub(e.finalDeadline()) > maxTimerDelay {
		return "its deadline passed while this process was stopped, as in a debugger, or overloaded"
	}
	if e.GraceUntil != 0 {
		return "the grace passed without a confirmation"
	}
	if e.Reason == ownership.SiteWaits {
		return "the hard deadline passed without a confirmation: " + e.Detail
	}
	return "the hard deadline passed without a confirmation"
}

func queuePositionFromProto(m *pb.HoldEvent) ownership.Place {
	p := ownership.Place{Request: m.GetRequest(), Position: int(m.GetPosition()), Parked: m.GetParked(), ParkedFor: lease.Reason(m.GetParkedReason())}
	p.BlockID = m.GetBlockId()
	p.Forecast = m.GetForecast()
	p.Usual = m.GetUsualDuration().AsDuration()
	for _, a := range m.GetAhead() {
		if s, err := scope.Parse(a.GetScope()); err == nil {
			p.Ahead = append(p.Ahead, ownership.Ahead{
				Request:  a.GetRequest(),
				Holder:   wire.FromHolder(a.GetHolder()),
				Scope:    s,
				Since:    wire.FromTime(a.GetSince()),
				Priority: int(a.GetPriority()),
				Why:      a.GetWhy(),
				Origin:   wire.FromOrigin(a.GetOrigin()),
			})
		}
	}
	return p
}

// mergeWorst combines e with the event of another scope of the same hold.
func (e Event) mergeWorst(o Event) Event {
	worst := e
	if severity(o) > severity(e) {
		worst = o
	}
	worst.Unknown = e.Unknown + o.Unknown
	worst.UncertainAt = earliestNonZero(e.UncertainAt, o.UncertainAt)
	worst.KillAt = earliestNonZero(e.KillAt, o.KillAt)
	worst.Deadline = earliestNonZero(e.Deadline, o.Deadline)
	worst.sentAt = max(e.sentAt, o.sentAt)
	worst.GraceUntil = min(e.GraceUntil, o.GraceUntil)
	worst.EndsAt = earliestNonZero(e.EndsAt, o.EndsAt)
	if worst.EndsAt == o.EndsAt {
		worst.EndsWhy = o.EndsWhy
	}
	return worst
}

func severity(e Event) int {
	switch {
	case e.State == ownership.Lost:
		return 3
	case e.SupersededBy != "":
		return 2
	case e.State == ownership.Uncertain:
		return 1
	}
	return 0
}

func earliestNonZero(a, b boottime.Instant) boottime.Instant {
	if a == 0 || (b != 0 && b.Before(a)) {
		return b
	}
	return a
}

// earlierOfReadings picks the earlier of two forms of one instant. The duration is too long when
// the event was read late, and the clock reading means something else in another time namespace.
func earlierOfReadings(at boottime.Instant, reading int64) boottime.Instant {
	if reading != 0 && boottime.Instant(reading).Before(at) {
		return boottime.Instant(reading)
	}
	return at
}
