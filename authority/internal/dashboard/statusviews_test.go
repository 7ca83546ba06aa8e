package dashboard

import (
	"context"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/forecast"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/internal/monitor/doctor"
	"github.com/forgeyard/concurrency/authority/internal/rpc"
	"github.com/forgeyard/concurrency/authority/internal/rpc/nodeapi"
)

// status is what every view has to say of a scope in the states.
func (s states) status() operator.ScopeStatus {
	switch {
	case s.has(forecast.Frozen):
		return operator.StatusFrozen
	case s.has(forecast.Blocked, forecast.TimedBlock):
		return operator.StatusBlocked
	case s.has(forecast.Reserved):
		return operator.StatusReserved
	}
	return operator.StatusHeld
}

// statusViews return the status as one view has it. They return "" if the view does not show the scope.
var statusViews = map[string]func(*forecastBench) string{
	"explain": func(b *forecastBench) string {
		x, err := b.Operator.Explain(b.t.Context(), b.reader, b.scope)
		require.NoError(b.t, err)
		return string(x.Status)
	},
	"runner": func(b *forecastBench) string {
		evidence, err := nodeapi.ReadEvidence(b.t.Context(), b.Nodes, b.Operator, b.healthy.Caller, b.scope)
		require.NoError(b.t, err)
		return evidence.GetStatus()
	},
	"scopes": func(b *forecastBench) string { return string(b.readListedScope().State) },
	"devices": func(b *forecastBench) string {
		list, err := b.Operator.Devices(b.t.Context(), b.reader, operator.DeviceQuery{})
		require.NoError(b.t, err)
		if len(list.Rows) == 0 {
			return ""
		}
		return rpc.ToListDevicesResponse(list, b.clock.Now()).GetDevices()[0].GetStatus()
	},
	"doctor": (*forecastBench).readStatusOfDoctor,
	"first-page": func(b *forecastBench) string {
		return findWordAfter(b.readPage(b.dashboard.showHomePage, "/"), `Busy scopes.*Since, UTCWaiting`)
	},
	"waiting-page": func(b *forecastBench) string {
		return findWordAfter(b.readPage(b.dashboard.showWaitingPage, "/waiting"), `Usual\S*`)
	},
	"scope-page": func(b *forecastBench) string {
		v, err := b.dashboard.showScopePage(b.newRequest("/scope?s=" + b.scope))
		require.NoError(b.t, err)
		return string(v.Data.(*scopeData).Status)
	},
}

// findWordAfter returns the status that follows a pattern in the text of a page, or "".
func findWordAfter(page, pattern string) string {
	found := regexp.MustCompile(pattern + ` (\w+?)(?: |acme/)`).FindStringSubmatch(page)
	if found == nil {
		return ""
	}
	return found[1]
}

func (b *forecastBench) readListedScope() operator.ListedScope {
	list, err := b.Operator.Scopes(b.t.Context(), b.reader, "", page.Request{})
	require.NoError(b.t, err)
	require.NotEmpty(b.t, list.Rows)
	return list.Rows[0]
}

func (b *forecastBench) readStatusOfDoctor() string {
	d := doctor.New(doctor.Config{Core: b.Core, Timing: b.Timing})
	ctx, stop := context.WithCancel(b.t.Context())
	var running sync.WaitGroup
	running.Go(func() { d.Run(ctx) })
	defer running.Wait()
	defer stop()
	report, err := d.Fresh(ctx, b.reader)
	require.NoError(b.t, err)
	var evidence []string
	for _, check := range report.Checks {
		for _, f := range check.Findings {
			evidence = append(evidence, f.Evidence)
		}
	}
	return findWordAfter(strings.Join(evidence, "\n"), `(?m)^`+b.scope+` (?:is|has been)`)
}

// checkStatusViews takes a scope for which a job waits.
func (b *forecastBench) checkStatusViews(s states) {
	isShownBy := map[string]bool{
		"devices":    b.scope == benchDevice,
		"doctor":     s.has(forecast.Blocked),
		"first-page": !s.has(forecast.TimedBlock) || s.has(forecast.Held, forecast.Silent), // a timed block has its own list
	}
	for name, read := range statusViews {
		want := string(s.status())
		if isShown, isListed := isShownBy[name]; isListed && !isShown {
			want = ""
		}
		assert.Equal(b.t, want, read(b), name)
	}
}

// A mutant for each view changes the status function, and expects the subtest of that view to fail.
func TestStatus_EachViewPrintsIt(t *testing.T) {
	t.Parallel()
	for name, read := range statusViews {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := startBenchOn(t, benchDevice, 1)
			b.enter(states{forecast.Blocked, forecast.Frozen})
			b.enqueue("next", time.Hour, true)
			require.Equal(t, "frozen", read(b))
		})
	}
}

func TestStatus_AllViewsAgreeOnADevice(t *testing.T) {
	t.Parallel()
	for _, s := range listStates() {
		if s.capacity() > 1 || s.has(forecast.Shared, forecast.Kept) { // a device has one ordinary holder
			continue
		}
		t.Run(s.String(), func(t *testing.T) {
			t.Parallel()
			b := startBenchOn(t, benchDevice, 1)
			b.enter(s)
			job := b.readJobForecast(b.enqueue("next", 10*time.Minute, s.needsPatience()))
			b.checkStatusViews(s)
			b.checkItHappens(job, s.needsPatience())
		})
	}
}

// The usual duration changes while the last holders run, because earlier ones end.
func TestForecast_StaggeredSharedHolders(t *testing.T) {
	t.Parallel()
	b := startForecastBench(t, 1)
	for range 3 {
		short := b.hold(b.healthy, "short", holding{isShared: true})
		b.advance(usualHold / 2)
		b.healthy.Release(short)
	}
	for range 4 {
		b.running = append(b.running, b.hold(b.healthy, "first", holding{isShared: true}))
	}
	b.advance(usualHold - 30*time.Second)
	for range 3 {
		b.running = append(b.running, b.hold(b.healthy, "second", holding{isShared: true}))
	}
	id := b.enqueue("next", usualHold-time.Minute, false)
	require.NotContains(t, b.readPage(b.dashboard.showHomePage, "/"), "probably", "the first holders take longer than usual")

	b.advance(30 * time.Second)
	job := b.readJobForecast(id)
	require.Equal(t, forecast.TimesOut, job.Outcome)
	b.checkViewsOfJob(job)
	b.checkStatusViews(states{forecast.Shared})
	b.checkItHappens(job, false)
}
