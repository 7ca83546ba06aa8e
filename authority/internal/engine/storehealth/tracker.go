package storehealth

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
)

const (
	// tooSlow is the time from which a transaction counts as failing. A job needs a grant and a claim, and one
	// without a wait gives up after five seconds.
	tooSlow = 2 * time.Second
	// forgetAfter is how long an error or a duration counts if nothing replaces it.
	forgetAfter = time.Minute
	// samples is the number of transactions in a row that make a duration usual.
	samples = 3
)

// verbHeartbeat is the key of the failures of heartbeats, which are no commands.
const verbHeartbeat decide.Verb = "heartbeat"

// Tracker follows the transactions of one replica. Its zero value is ready. It is safe for concurrent use.
type Tracker struct {
	mu         sync.Mutex
	commands   lane
	heartbeats lane

	// ownRow follows the renewals of the replica itself. They are background work, and make no store fail.
	ownRow lane

	isOutage      bool
	outageEndedAt boottime.Instant
}

// lane follows transactions that run one after the other.
type lane struct {
	// waiting counts the requests that have no response yet.
	waiting int
	// stalledSince is the last commit, or the arrival of the first waiting request if that is later.
	stalledSince boottime.Instant
	// lastErr is the error of the last attempt, which may be retried.
	lastErr error
	// wasSlow is true if the last commit took too long. The next request then need not wait as long to count.
	wasSlow bool

	durations  [samples]time.Duration // the newest first
	measuredAt boottime.Instant

	// failures has one entry for each verb, because a full disk can accept a release and reject each grant.
	failures []failure
}

// failure is a series of requests that were given up.
type failure struct {
	verb        decide.Verb
	commandID   string // of the last one
	err         error  // of the last one
	first, last boottime.Instant
}

// IsJudged reports whether the outcome of a command says something about the store. Background work has no id.
func IsJudged(c *decide.Command) bool {
	switch c.Action.Verb {
	case decide.VerbCancel, decide.VerbLimit:
		return false
	case decide.VerbKeyBegin, decide.VerbKeyComplete:
		return true
	default:
		return c.ID != ""
	}
}

// BeginCommand notes that a command waits, for which IsJudged is true. EndCommand must follow.
func (t *Tracker) BeginCommand(now boottime.Instant) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.commands.addWaiter(now)
}

// RecordAttempt notes the end of a transaction of commands. Background work only explains why others wait.
func (t *Tracker) RecordAttempt(began, now boottime.Instant, hasJudged bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.commands.recordAttempt(began, now, err)
	if err == nil && hasJudged {
		t.commands.recordDuration(began, now)
	}
}

// EndCommand notes the response to a command, after all retries.
func (t *Tracker) EndCommand(began, now boottime.Instant, c *decide.Command, r *decide.Result, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.commands.waiting--
	if err == nil {
		t.commands.failures = slices.DeleteFunc(t.commands.failures, func(f failure) bool { return f.isClearedBy(c, r) })
	} else if !began.Before(t.outageEndedAt) {
		t.commands.recordFailure(now, c.Action.Verb, c.ID, err)
	}
}

// isClearedBy reports whether a committed command shows that the failed work is possible again.
func (f failure) isClearedBy(c *decide.Command, r *decide.Result) bool {
	isSameVerb := c.Action.Verb == f.verb
	switch {
	case isSameVerb && c.ID == f.commandID:
		return true
	case r.Replayed, r.Answer.Code == lease.Rejected:
		return false
	case r.Answer.Code == lease.Acquired:
		return true
	}
	return isSameVerb && f.verb != decide.VerbAcquire
}

// BeginHeartbeats notes the start of a statement that renews sessions. EndHeartbeats must follow.
func (t *Tracker) BeginHeartbeats(now boottime.Instant) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.heartbeats.addWaiter(now)
}

// EndHeartbeats notes the result of that statement.
func (t *Tracker) EndHeartbeats(began, now boottime.Instant, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.heartbeats.waiting--
	t.heartbeats.recordAttempt(began, now, err)
	if err == nil {
		t.heartbeats.failures = nil
		t.heartbeats.recordDuration(began, now)
	} else if !began.Before(t.outageEndedAt) {
		t.heartbeats.recordFailure(now, verbHeartbeat, "", err)
	}
}

// BeginOwnRenewal notes that the replica renews its own row. EndOwnRenewal must follow.
func (t *Tracker) BeginOwnRenewal(now boottime.Instant) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ownRow.addWaiter(now)
}

// EndOwnRenewal notes the result of that statement. An error begins an outage.
func (t *Tracker) EndOwnRenewal(began, now boottime.Instant, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ownRow.waiting--
	if err != nil {
		t.isOutage = true
		return
	}
	t.ownRow.recordDuration(began, now)
}

// BeginOutage notes that the store responds with another history, as after a failover.
func (t *Tracker) BeginOutage() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.isOutage = true
}

// EndOutage forgets the errors of an outage, if there was one. They would make each failover last a minute longer.
func (t *Tracker) EndOutage(now boottime.Instant) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.isOutage {
		return
	}
	t.isOutage = false
	t.outageEndedAt = now
	for _, l := range []*lane{&t.commands, &t.heartbeats} {
		l.failures = nil
		l.recordAttempt(now, now, nil)
	}
}

// JudgeStore returns the status of the store.
func (t *Tracker) JudgeStore(now boottime.Instant) Status {
	t.mu.Lock()
	defer t.mu.Unlock()
	commands := t.commands.judgeTransactions(now)
	heartbeats := t.heartbeats.judgeTransactions(now)
	s := commands
	if !s.IsFailing() {
		s = heartbeats
	}
	s.IsOutage = t.isOutage
	s.Usual = max(commands.Usual, heartbeats.Usual)
	s.lastOwnRenewal = t.ownRow.durations[0]
	if t.ownRow.waiting > 0 {
		s.ownRenewalWait = now.Sub(t.ownRow.stalledSince)
	}
	if s.Cause == Locked && heartbeats.Usual >= tooSlow/2 {
		s.Cause = Slow // A slow commit keeps its locks until others time out.
	}
	return s
}

func (l *lane) addWaiter(now boottime.Instant) {
	if l.waiting == 0 {
		l.stalledSince = now
		l.lastErr = nil
	}
	l.waiting++
}

func (l *lane) recordAttempt(began, now boottime.Instant, err error) {
	l.lastErr = err
	if classifyError(err) == NoCause { // The store has responded as it should.
		l.wasSlow = now.Sub(began) >= tooSlow
		l.stalledSince = now
		l.lastErr = nil
	}
}

func (l *lane) recordDuration(began, now boottime.Instant) {
	copy(l.durations[1:], l.durations[:])
	l.durations[0] = now.Sub(began)
	l.measuredAt = now
}

func (l *lane) recordFailure(now boottime.Instant, verb decide.Verb, commandID string, err error) {
	if classifyError(err) == NoCause {
		return
	}
	l.forgetOldFailures(now)
	i := slices.IndexFunc(l.failures, func(f failure) bool { return f.verb == verb })
	if i < 0 {
		i = len(l.failures)
		l.failures = append(l.failures, failure{verb: verb, first: l.stalledSince})
	}
	l.failures[i].commandID = commandID
	l.failures[i].err = err
	l.failures[i].last = now
}

func (l *lane) forgetOldFailures(now boottime.Instant) {
	l.failures = slices.DeleteFunc(l.failures, func(f failure) bool { return now.Sub(f.last) >= forgetAfter })
}

func (l *lane) judgeTransactions(now boottime.Instant) Status {
	l.forgetOldFailures(now)
	var s Status
	if now.Sub(l.measuredAt) < forgetAfter {
		s.Usual = slices.Min(l.durations[:])
	}
	switch {
	case len(l.failures) > 0:
		s.Err = l.failures[0].err
		s.Lasted = now.Sub(l.failures[0].first)
	case s.Usual >= tooSlow:
		s.Lasted = now.Sub(l.measuredAt) + samples*s.Usual
	case l.waiting > 0 && now.Sub(l.stalledSince) >= tooSlow:
		s.Err = l.lastErr
		s.Lasted = now.Sub(l.stalledSince)
	case l.waiting > 0 && l.wasSlow:
		s.Lasted = tooSlow
	default:
		return s
	}
	s.Cause = cmp.Or(classifyError(s.Err), Slow)
	return s
}
