package coordinator

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

func TestFC51_WhoseReportIsWaitedFor(t *testing.T) {
	t.Parallel()
	const longest = time.Minute
	prod, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	cut := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	r := lease.Record{Scope: prod, State: lease.Blocked, Forgotten: true, ForgottenAt: cut}
	node := func(name string, expires, reported time.Duration) Reporter {
		w := Reporter{Node: name, Tenants: []string{"acme"}, ExpiresAt: cut.Add(expires)}
		if reported != 0 {
			w.reportedAt = cut.Add(reported)
		}
		return w
	}
	foreign := node("foreign", time.Hour, 0)
	closed := node("closed", -time.Hour, 0)
	stopped := node("stopped", time.Second, 0)
	foreign.Tenants = []string{"umbrella"}
	closed.End, closed.EndedAt = lease.SessionClosed, cut.Add(-time.Hour)
	stopped.End, stopped.EndedAt = lease.SessionClosed, cut.Add(time.Second)
	left := stopped
	left.Node, left.reportedAt = "left", left.EndedAt
	replaced, back := left, left
	replaced.End, replaced.EndedAt = lease.SessionReplaced, cut.Add(time.Millisecond)
	back.End, back.EndedAt = lease.SessionOpen, time.Time{}
	const month, day = 30 * 24 * time.Hour, 24 * time.Hour
	for name, test := range map[string]struct {
		all     []Reporter
		awaited []string
		done    bool
	}{
		"nobody has reported":                        {all: []Reporter{foreign, closed}},
		"all have reported":                          {all: []Reporter{foreign, closed, node("a", time.Hour, longest)}, done: true},
		"while earlier leases could run":             {all: []Reporter{node("a", time.Hour, longest-1)}, awaited: []string{"a"}},
		"one stopped after the cut":                  {all: []Reporter{stopped, node("a", time.Hour, longest)}, awaited: []string{"stopped"}},
		"one stopped with nothing left":              {all: []Reporter{replaced, left, node("a", time.Hour, longest)}, done: true},
		"it is the only one, and others may return":  {all: []Reporter{left}},
		"it has started again":                       {all: []Reporter{left, back, node("a", time.Hour, longest)}, awaited: []string{"left"}},
		"one vanished long before the cut":           {all: []Reporter{node("old", -month, 0), node("b", -day, longest), node("a", time.Hour, longest)}, done: true},
		"the backup was a month old, and one is new": {all: []Reporter{node("old", -month, 0), node("older", -month-day, 0), node("a", time.Hour, longest)}, awaited: []string{"old", "older"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			markClosedWithReport(test.all)
			var names []string
			for _, w := range AwaitedReporters(test.all, r, longest) {
				names = append(names, w.Node)
			}
			require.Equal(t, test.awaited, names)
			require.Equal(t, test.done, AllReported(test.all, r, longest))
		})
	}
}
