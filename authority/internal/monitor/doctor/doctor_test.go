package doctor

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	"github.com/forgeyard/concurrency/authority/internal/replica/replicatest"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/scope"
)

func embedded(t *testing.T) *bench {
	return newBench(t, replicatest.Database{Kind: "sqlite", Address: t.TempDir() + "/store/authority.db"})
}

func (b *bench) get(path string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	b.doctor.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	return w
}

func TestAHealthyAuthorityIsQuiet(t *testing.T) {
	t.Parallel()
	replicatest.OnBothStores(t, func(t *testing.T, db replicatest.Database) {
		b := newBench(t, db)
		b.connectOwner(b.node, b.held, 0)
		b.node.BeginKey("still-runs", 1)
		b.renewedAgo(b.Register("idle-and-gone", ""), time.Hour)
		var load sync.WaitGroup
		var stop atomic.Bool
		for i := range 4 {
			load.Go(func() {
				for job := 0; !stop.Load(); job++ {
					n := b.Register(fmt.Sprintf("runner-%d-%d", i, job), "")
					n.Release(n.Hold(fmt.Sprint("acme/environment:s", i), "job"))
					n.Close()
				}
			})
		}
		for range 10 {
			assert.Empty(t, failingChecks(b.runChecks()))
		}
		stop.Store(true)
		load.Wait()
		require.EqualValues(t, 1, b.Sum("concurrency_requests_waiting", "scope_kind", "environment"))
		require.Positive(t, b.Sum("concurrency_oldest_wait_seconds", "scope_kind", "environment"))
		b.requireNoFindings()
		require.EqualValues(t, 1, b.Sum("concurrency_leases"))
		require.EqualValues(t, []float64{1, 1}, []float64{b.Sum("forgeyard_nodes", "state", "alive"), b.Sum("forgeyard_nodes", "state", "expired")})

		// The replica was down for ten minutes, so nobody could renew and nothing was swept.
		b.renewedAgo(b.node, 10*time.Minute)
		b.Engine.Close()
		require.NoError(t, b.store.Close())
		next := startWithUptime(t, db, db.Open(t, clock.System()), replicatest.Config{Software: "forgeyard-authority/v1.5.0"}, 0)
		next.doctor.core.Engine = next.Engine
		next.requireNoFindings()
		require.Len(t, next.runChecks().Replicas, 1)

		next.doctor.core.Engine, next.doctor.carried.pause = longUp{next.Engine, next.engine}, span{} // and nothing changes after the pause
		require.Equal(t, map[string]Severity{"unreconciled": Warning, "orphaned-waiters": Warning, "renewals": Warning}, failingChecks(next.runChecks()))
	})
}

func TestABurstThatIsServedIsNoGrowingQueue(t *testing.T) {
	t.Parallel()
	b := embedded(t)
	b.requireNoFindings()
	b.queue(prod, 12)
	for range 3 {
		b.clock.boot.Add(int64(150 * time.Second))
		b.requireNoFindings()
	}
}

func TestTheDoctorAnswersWhenTheStoreDoesNot(t *testing.T) {
	t.Parallel()
	replicatest.OnBothStores(t, func(t *testing.T, db replicatest.Database) {
		b := newBench(t, db)
		require.Equal(t, http.StatusServiceUnavailable, b.get("/checks").Code, "before the first run")
		b.requireNoFindings()
		require.Equal(t, http.StatusOK, b.get("/checks").Code)
		b.clock.boot.Add(int64(time.Hour))
		require.EqualValues(t, Unknown, b.Sum("forgeyard_doctor_severity", "check", "store"), "the run is outdated")

		require.NoError(t, b.store.Close())
		b.doctor.cfg.Limits.Ignore = nil
		r := b.runChecks()
		require.Equal(t, Critical, r.Checks[0].Severity)
		require.Contains(t, r.Checks[0].Findings[0].Evidence, "The store does not respond. The error is")
		some, err := b.doctor.Latest(access.Operator{Roles: []access.Role{access.Read}, Tenants: []string{"acme"}})
		require.NoError(t, err)
		require.Equal(t, "The store does not respond.", some.Checks[0].Findings[0].Evidence, "the error can name the database")
		for _, c := range r.Checks[1:] {
			require.Equal(t, Unknown, c.Severity, c.ID)
			require.Equal(t, "The check could not run: the store does not respond.", c.Summary)
		}
		require.False(t, r.Store.Answers)
		require.Equal(t, http.StatusServiceUnavailable, b.get("/checks/two-owners").Code)
		require.EqualValues(t, 1, b.Sum("concurrency_leases"), "the last known value")
		require.Equal(t, 1, b.Logs.FilterMessage("a health check fails").Len())
	})
}

func TestAPersonSeesOnlyWhatTheyRead(t *testing.T) {
	t.Parallel()
	b := embedded(t)
	for i := range MaxFindings + 2 {
		b.block(fmt.Sprint("globex/environment:secret-", i), false)
	}
	b.block(staging, false)
	gone := b.Register("node-b", "")
	gone.BeginKey("secret-key", 1)
	gone.Close()
	b.node.BeginKey("secret-key", 1)
	b.renewedAgo(b.node, 50*time.Second)
	all := resultOf(b.runChecks(), "unreconciled")
	require.Equal(t, []int{MaxFindings, 3}, []int{len(all.Findings), all.More})

	read := []access.Role{access.Read}
	seenBy := func(p access.Operator) Report {
		r, err := b.doctor.Latest(p)
		require.NoError(t, err)
		return r
	}
	some := seenBy(access.Operator{Grants: []access.Grant{{Roles: read, Scopes: []string{staging}}}})
	require.Equal(t, map[string]Severity{"unreconciled": Warning, "renewals": Warning}, failingChecks(some))
	require.Equal(t, "Found 1 problem.", resultOf(some, "unreconciled").Summary)
	require.Equal(t, "Found nothing in what you may read.", resultOf(some, "two-owners").Summary)
	require.NotContains(t, fmt.Sprintf("%+v", some), "secret")
	require.Contains(t, failingChecks(seenBy(access.Operator{Roles: read, Tenants: []string{"acme"}})), "unknown-keys")
	require.Equal(t, OK, seenBy(access.Operator{Roles: read, Tenants: []string{"initech"}}).Severity)
	_, err := b.doctor.Latest(access.Operator{Roles: []access.Role{access.Acquire}, Tenants: []string{"acme"}})
	require.ErrorIs(t, err, access.ErrDenied)

	ops := b.get("/checks")
	require.Equal(t, http.StatusTooManyRequests, ops.Code)
	require.Contains(t, ops.Body.String(), `"severity":"warning","findings":23`)
	require.NotRegexp(t, "acme|globex|node-a", ops.Body.String())
	require.Equal(t, http.StatusOK, b.get("/checks/two-owners").Code)
	require.Equal(t, http.StatusNotFound, b.get("/checks/nothing").Code)
}

func TestCallersShareOneRun(t *testing.T) {
	t.Parallel()
	b := embedded(t)
	var runs atomic.Int64
	b.doctor.core.Store = hookedStore{b.store, func(call string) error {
		if call == "Replicas" {
			runs.Add(1)
		}
		return nil
	}}
	b.clock.Clock = frozenBootClock{clock.System(), clock.System().Boot()}
	ctx, stop := context.WithCancel(t.Context())
	b.doctor.requestRun() // the first caller comes before the first run has ended
	go b.doctor.Run(ctx)
	targets := func() {
		var callers sync.WaitGroup
		for range 20 {
			callers.Go(func() {
				r, err := b.doctor.Fresh(t.Context(), replicatest.Admin())
				assert.NoError(t, err)
				assert.Equal(t, OK, r.Severity)
				b.get("/checks")
			})
		}
		callers.Wait()
	}
	targets()
	targets()
	require.EqualValues(t, 1, runs.Load())
	b.clock.boot.Add(int64(reuseFor))
	targets()
	require.EqualValues(t, 2, runs.Load())

	stop()
	<-b.doctor.stopped
	b.clock.boot.Add(int64(reuseFor))
	_, err := b.doctor.Fresh(t.Context(), replicatest.Admin())
	require.Error(t, err)
}

func TestFresh_DoesNotReuseARunOfTheTimer(t *testing.T) {
	t.Parallel()
	b := embedded(t)
	b.clock.Clock = frozenBootClock{clock.System(), clock.System().Boot()}

	b.doctor.runChecks(t.Context())

	require.NotNil(t, b.doctor.requestRun())
}

func TestEveryNodeAndScopeGetsItsTurn(t *testing.T) {
	t.Parallel()
	var m carriedState
	var connected []connections.Node
	for i := range 2*nodesPerRun + 1 {
		connected = append(connected, connections.Node{Name: fmt.Sprintf("node-%03d", i)})
	}
	asked := map[string]int{}
	m.recordSuspectNodes(connected[:1])
	for range 3 {
		for _, n := range m.pickNodesToInspect(connected) {
			asked[n.Name]++
		}
	}
	require.Len(t, asked, len(connected))
	require.Equal(t, 3, asked["node-000"])

	a, _ := scope.Parse(prod)
	z, _ := scope.Parse(staging)
	if a.ID().Compare(z.ID()) > 0 {
		a, z = z, a
	}
	m.recordEpochsPage([]store.Epochs{{Scope: a, Stored: 1, Issued: 2}}, false)
	require.Equal(t, a.ID(), m.epochsAfter)
	m.recordEpochsPage([]store.Epochs{{Scope: z, Stored: 1, Issued: 2}}, true)
	require.Len(t, m.regressedEpochs, 2, "a finding stays while other pages are read")
	m.recordEpochsPage([]store.Epochs{{Scope: a, Stored: 2, Issued: 2}}, false)
	require.Equal(t, []store.Epochs{{Scope: z, Stored: 1, Issued: 2}}, m.regressedEpochs)
}

func TestAProgramFitsTheReleaseOfItsAuthorityAndTheOneBefore(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ command, authority, want string }{
		{"v1.4.0", "v1.4.2", ""}, {"v1.3.9", "v1.4.0", ""}, {"v1.9.0", "v2.0.1", ""}, {"unknown", "v1.4.0", ""},
		{"v0.9.0", "v0.10.0", ""}, {"v0.10.0", "v0.9.0", "newer than"}, {"v0.8.0", "v0.10.0", "more than one release older"},
		{"v1.2.0", "v1.4.0", "more than one release older"}, {"v1.9.0", "v2.1.0", "more than one release older"},
		{"v1.5.0 (5c1e07a431b2)", "v1.4.0", "newer than"}, {"v0.0.0-20261228000000-aaaaaaaaaaaa", "v1.4.0", ""},
		{"v0.0.0-20260302000000-5c1e07a431b2", "v0.0.0-20260301000000-aaaaaaaaaaaa+dirty", "newer than"},
	} {
		r := Report{Checks: []Result{{ID: versionsCheck}}, Replicas: []Replica{{Software: "forgeyard-authority/" + c.authority, This: true}}}
		got := r.WithCommand("forgeyard/" + c.command)
		require.Equal(t, c.want != "", got.Severity == Warning, c)
		require.Contains(t, fmt.Sprint(got.Checks[0].Findings), c.want)
		require.Empty(t, r.Checks[0].Findings)
	}
}

// readFirstColumn returns the words in backticks in the first column of the table that begins with header.
func readFirstColumn(t *testing.T, page, header string) (words []string) {
	t.Helper()
	text, err := os.ReadFile("../../../../" + page)
	require.NoError(t, err)
	_, table, _ := strings.Cut(string(text), "\n"+header)
	table, _, _ = strings.Cut(table, "\n\n")
	for _, cell := range regexp.MustCompile(`(?m)^\|[^|]*`).FindAllString(table, -1) {
		for _, word := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(cell, -1) {
			words = append(words, word[1])
		}
	}
	require.NotEmpty(t, words, page)
	return words
}

func TestTheRunbookNamesEveryCheck(t *testing.T) {
	t.Parallel()
	require.Subset(t, readFirstColumn(t, "deploy/runbook/README.md", "| what you see |"), IDs())
}

func TestTheManualHasOnlyThresholdsOfChecksThatExist(t *testing.T) {
	t.Parallel()
	require.Subset(t, IDs(), readFirstColumn(t, "docs/reference/doctor.md", "| id |"))
}

func TestAFailedSurveyOfALargeFleetKeepsTheLongInterval(t *testing.T) {
	t.Parallel()
	b := embedded(t)
	b.doctor.carried.surveyed = 100_000
	b.timeOutCall("Replicas")
	b.doctor.runChecks(t.Context())
	require.Zero(t, b.doctor.currentRun().records, "the end of an outage is noticed soon")

	b.timeOutCall("Survey")
	b.doctor.runChecks(t.Context())
	require.Equal(t, 100_000, b.doctor.currentRun().records)
	require.ErrorContains(t, b.doctor.gatherFacts(t.Context()).recordsErr, "no response within 16s")
}
