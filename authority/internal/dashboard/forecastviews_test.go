package dashboard

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/forecast"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/internal/rpc"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// states are those that a scope is in at once.
type states []forecast.Kind

func (s states) has(kinds ...forecast.Kind) bool {
	return slices.ContainsFunc(kinds, func(k forecast.Kind) bool { return slices.Contains(s, k) })
}

func (s states) String() string {
	var names []string
	for _, kind := range s {
		names = append(names, string(kind))
	}
	return strings.Join(names, "+")
}

// impossiblePairs has the reason for which two states cannot occur together.
var impossiblePairs = map[string]string{
	"held+shared":         "an ordinary holder and shared holders exclude each other",
	"shared+blocked":      "only an exclusive scope is shared, and the end of a shared lease blocks nothing",
	"shared+timed-block":  "only an exclusive scope is shared, and the end of a shared lease blocks nothing",
	"kept+blocked":        "a keep ends when its scope closes",
	"kept+timed-block":    "a keep ends when its scope closes",
	"blocked+timed-block": "a scope has one block, which is timed only if none of its leases needs a check",
}

// listStates returns each state alone, and each pair that can occur.
func listStates() []states {
	kinds := []forecast.Kind{
		forecast.Held, forecast.Shared, forecast.Kept, forecast.Silent,
		forecast.Blocked, forecast.TimedBlock, forecast.Frozen, forecast.Reserved,
	}
	var all []states
	for i, first := range kinds {
		all = append(all, states{first})
		for _, second := range kinds[i+1:] {
			if pair := (states{first, second}); impossiblePairs[pair.String()] == "" {
				all = append(all, pair)
			}
		}
	}
	return all
}

// hasSharedSilentHolder reports whether the silent holder has to be shared, to run beside the other one.
func (s states) hasSharedSilentHolder() bool { return s.has(forecast.Shared, forecast.Kept) }

// capacity is 2 if the states need two ordinary leases at once.
func (s states) capacity() int {
	hasOnlyLeases := len(s) == 2 && !s.has(forecast.Frozen, forecast.Reserved)
	if hasOnlyLeases && (s.has(forecast.Held) || !s.hasSharedSilentHolder()) {
		return 2
	}
	return 1
}

// needsPatience reports whether only a job with --patient can wait.
func (s states) needsPatience() bool { return s.has(forecast.Blocked, forecast.Frozen) }

// outcomeOfLongWait is what happens to a job that waits for longer than each obstacle with an end.
func (s states) outcomeOfLongWait() forecast.Outcome {
	lossBlocks := s.has(forecast.Silent) && !s.hasSharedSilentHolder()
	switch {
	case s.has(forecast.Blocked), lossBlocks && s.needsPatience():
		return forecast.TimesOut
	case lossBlocks:
		return forecast.Rejected
	}
	return forecast.Starts
}

// enter puts the scope into the states. It returns the id of a lease that holds it, or "".
func (b *forecastBench) enter(s states) (leaseID string) {
	b.learnUsualHold(s.has(forecast.Shared))
	if s.has(forecast.Kept) {
		b.keep(5 * time.Minute)
	}
	if s.has(forecast.Held, forecast.Shared) {
		how := holding{isShared: s.has(forecast.Shared), isBesideKeep: s.has(forecast.Shared) && s.has(forecast.Kept)}
		b.running = append(b.running, b.hold(b.healthy, "web-1", how))
		leaseID = b.running[0].ID
	}
	if s.has(forecast.Silent) {
		dying := b.RegisterWith("dying", nodes.Registration{Grace: time.Minute})
		leaseID = b.hold(dying, "db-1", holding{isShared: s.hasSharedSilentHolder(), isBesideKeep: s.has(forecast.Kept)}).ID
	}
	if s.has(forecast.Blocked) {
		b.release(b.hold(b.healthy, "killed", holding{}), nodes.Ending{Why: lease.Released, Quiescence: lease.Quiescence{Unknown: 1}})
	}
	if s.has(forecast.TimedBlock) {
		b.healthy.CutConnection(b.hold(b.healthy, "cancelled", holding{}))
	}
	if s.has(forecast.Reserved) {
		b.reserve(operator.ReservationRequest{Kind: reservation.Units, Owner: "run:nightly", For: 6 * time.Minute})
	}
	if s.has(forecast.Frozen) {
		b.freeze(7 * time.Minute)
	}
	b.advance(time.Minute + benchStep) // the session of a silent node has then expired
	return leaseID
}

func TestForecast_AllViewsAgreeAndItThenHappens(t *testing.T) {
	t.Parallel()
	for _, s := range listStates() {
		for wait, want := range map[time.Duration]forecast.Outcome{10 * time.Minute: s.outcomeOfLongWait(), 20 * time.Second: forecast.TimesOut} {
			t.Run(s.String()+"/wait "+wait.String(), func(t *testing.T) {
				t.Parallel()
				b := startForecastBench(t, s.capacity())
				leaseID := b.enter(s)
				id := b.enqueue("next", wait, s.needsPatience())
				job := b.readJobForecast(id)

				var kinds states
				for _, o := range b.readScopeForecast(id).Obstacles {
					kinds = append(kinds, o.Kind)
				}
				require.ElementsMatch(t, s, kinds)
				require.Equal(t, want, job.Outcome)
				b.checkViewsOfJob(job)
				b.checkViewsOfScope(s, id, leaseID)
				b.checkStatusViews(s)
				b.checkItHappens(job, s.needsPatience())
			})
		}
	}
	for name, event := range listLaterEvents() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			startForecastBench(t, 1).checkLaterEvent(event)
		})
	}
}

func (b *forecastBench) readJobForecast(id string) forecast.Job {
	r, err := b.Operator.ExplainRequest(b.t.Context(), b.reader, id)
	require.NoError(b.t, err)
	return r.Forecast.Job
}

func (b *forecastBench) readScopeForecast(id string) forecast.Scope {
	of, err := b.Operator.ScopeForecast(b.t.Context(), b.reader, b.readWaiter(id).ScopeRequests[0].Scope)
	require.NoError(b.t, err)
	return of
}

func (b *forecastBench) readExplanation() string {
	x, err := b.Operator.Explain(b.t.Context(), b.reader, benchScope)
	require.NoError(b.t, err)
	return strings.Join(x.Advice, "\n")
}

func joinSentences(sentences []forecast.Sentence) string {
	return strings.Join(forecast.Strings(sentences), " ")
}

func (b *forecastBench) checkViewsOfJob(job forecast.Job) {
	d, id := b.dashboard, job.Waiter.ID
	outcome := joinSentences(job.DescribeOutcome())
	assert.Contains(b.t, outcome, timetext.Format(job.At.UTC()))
	assert.Contains(b.t, b.readPage(d.showHomePage, "/"), outcome, "first page")
	assert.Contains(b.t, b.readPage(d.showScopePage, "/scope?s="+benchScope), outcome, "scope page")
	assert.Contains(b.t, b.readExplanation(), outcome, "explain SCOPE")

	whole := joinSentences(job.Describe())
	assert.Contains(b.t, b.readPage(d.showJobPage, "/job?id="+id), whole, "job page")
	r, err := b.Operator.ExplainRequest(b.t.Context(), b.reader, id)
	require.NoError(b.t, err)
	assert.Equal(b.t, whole, strings.Join(rpc.ToExplainResponse(r, b.clock.Now()).GetForecast(), " "), "explain REQUEST")
	line, err := b.Operator.DescribeWait(b.t.Context(), job.Waiter)
	require.NoError(b.t, err)
	if job.IsRoutine() {
		whole = ""
	}
	assert.Equal(b.t, whole, line, "waiting line")
}

func (b *forecastBench) checkViewsOfScope(s states, id, leaseID string) {
	d, of := b.dashboard, b.readScopeForecast(id)
	obstacles := joinSentences(of.Describe())
	assert.Contains(b.t, b.readPage(d.showScopePage, "/scope?s="+benchScope), obstacles, "scope page")
	assert.Contains(b.t, b.readExplanation(), obstacles, "explain SCOPE")
	if leaseID != "" {
		page := b.readPage(d.showLeasePage, "/lease?id="+leaseID)
		assert.Contains(b.t, page, obstacles, "lease page")
		assert.Equal(b.t, s.has(forecast.Silent), !strings.Contains(page, "The job still runs"), "lease page")
	}
	home := b.readPage(d.showHomePage, "/")
	if s.String() == string(forecast.TimedBlock) {
		assert.Contains(b.t, home, "reopens at "+of.OpensAt().UTC().Format(time.DateTime), "first page")
	} else {
		assert.Contains(b.t, home, obstacles, "first page")
	}
	list := b.readPage(d.showScopesPage, "/scopes")
	assert.Equal(b.t, s.has(forecast.Blocked, forecast.TimedBlock), strings.Contains(list, "blocked"), list)
	assert.Equal(b.t, s.has(forecast.Silent), strings.Contains(list, "silent"), list)
	assert.Equal(b.t, s.has(forecast.Frozen), strings.Contains(list, "frozen"), list)
	assert.Equal(b.t, s.has(forecast.Reserved), strings.Contains(list, "reserved"), list)
}

// checkItHappens advances the clock until the wait of the job ends.
func (b *forecastBench) checkItHappens(job forecast.Job, isPatient bool) {
	require.Equal(b.t, job.Outcome, b.awaitOutcome(job.Waiter.ID, isPatient))
	require.WithinRange(b.t, b.clock.Now(), job.At, job.At.Add(2*benchStep))
}

func TestForecast_FreezeOutlastsTimedBlock(t *testing.T) {
	t.Parallel()
	b := startForecastBench(t, 1)
	b.healthy.CutConnection(b.hold(b.healthy, "cancelled", holding{}))
	b.freeze(time.Hour)
	end := b.clock.Now().Add(time.Hour)
	b.enqueue("next", time.Minute, true)
	home := b.readPage(b.dashboard.showHomePage, "/")
	require.Equal(t, 1, strings.Count(home, "frozen by oncall-1 until "+timetext.Format(end)), home)
	require.Contains(t, b.readPage(b.dashboard.showBlockedPage, "/blocked"), "prod frozen")
	text := b.readPage(b.dashboard.showScopePage, "/scope?s="+benchScope)
	require.Contains(t, text, "is blocked and frozen. The block ends by itself in about 4 min, but the scope stays closed.")
	require.NotContains(t, b.readExplanation(), "It reopens by itself in about")

	blocked, err := b.Operator.Blocked(t.Context(), b.reader, "", page.Request{})
	require.NoError(t, err)
	left, err := b.Operator.FindTimeUntilOpen(t.Context(), b.reader, blocked.Rows[0])
	require.NoError(t, err)
	require.Equal(t, time.Hour, left)
}

func TestForecast_PlannedFreeze(t *testing.T) {
	t.Parallel()
	for isPatient, want := range map[bool]forecast.Outcome{false: forecast.Rejected, true: forecast.Starts} {
		t.Run(string(want), func(t *testing.T) {
			t.Parallel()
			b := startForecastBench(t, 1)
			b.keep(5 * time.Minute)
			b.reserve(operator.ReservationRequest{Kind: reservation.Freeze, StartsAt: b.clock.Now().Add(time.Minute), For: 6 * time.Minute})
			id := b.enqueue("next", time.Hour, isPatient)
			if isPatient { // that shows only when the job outlives the start of the freeze
				b.advance(2 * time.Minute)
			}
			job := b.readJobForecast(id)
			require.Equal(t, want, job.Outcome)
			b.checkViewsOfJob(job)
			b.checkItHappens(job, isPatient)
		})
	}
}

func TestForecast_NamesNoHiddenScope(t *testing.T) {
	t.Parallel()
	const hidden = "globex/environment:secret"
	b := startForecastBench(t, 1)
	b.RegisterWith("dying", nodes.Registration{Grace: time.Minute}).Hold(hidden, "secret-job")
	request := b.healthy.Acquisition(benchScope, "next", time.Hour)
	request.ScopeRequests = append(request.ScopeRequests, nodes.ScopeRequest{Scope: hidden, Lease: ulid.Make().String()})
	b.healthy.Acquire(request, lease.Queued)
	b.advance(time.Minute + benchStep)
	require.Contains(t, b.readPage(b.dashboard.showJobPage, "/job?id="+request.ID), "run:secret-job loses its lease")

	b.reader = access.Operator{Name: "kim", Roles: []access.Role{access.Read}, Tenants: []string{"acme"}}
	require.Equal(t, forecast.Unknown, b.readJobForecast(request.ID).Outcome)
	require.NotContains(t, b.readPage(b.dashboard.showJobPage, "/job?id="+request.ID), "secret")
	require.NotContains(t, b.readPage(b.dashboard.showHomePage, "/"), "secret")
	require.NotContains(t, b.readExplanation(), "secret")
}

func TestHomePage_NamesFiveHoldersAndTheirNumber(t *testing.T) {
	t.Parallel()
	b := startForecastBench(t, 1)
	for _, holder := range []string{"test-1", "test-2", "test-3", "test-4", "test-5", "test-6"} {
		b.hold(b.healthy, holder, holding{isShared: true})
		b.step()
	}
	require.Regexp(t, `6 shared holders.*test-1.*test-2.*test-3.*test-4.*test-5.*1 more holder`, b.readPage(b.dashboard.showHomePage, "/"))
}

func TestHomePage_NamesBlockedScopesOfOneCause(t *testing.T) {
	t.Parallel()
	b := startForecastBench(t, 1)
	blocked := []string{"acme/environment:billing", benchScope, "acme/environment:staging"}
	for _, name := range blocked {
		b.release(b.healthy.Hold(name, "killed"), nodes.Ending{Why: lease.Released, Quiescence: lease.Quiescence{Unknown: 1}})
	}
	require.Contains(t, b.readPage(b.dashboard.showHomePage, "/"), strings.Join(blocked, ", "))
}

func TestJobPage_HasNoEmptyHeading(t *testing.T) {
	t.Parallel()
	b := startForecastBench(t, 1)
	b.hold(b.healthy, "web-1", holding{})
	first := b.enqueue("first", time.Hour, false)
	second := b.enqueue("second", time.Hour, false)
	require.NotContains(t, b.readPage(b.dashboard.showJobPage, "/job?id="+first), "What you can do")
	require.Contains(t, b.readPage(b.dashboard.showJobPage, "/job?id="+second), "What you can do Raise its priority")
}
