package failover_test

import (
	"encoding/json"
	"net/http"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/promise"
	"github.com/forgeyard/concurrency/e2e/provider"
	"github.com/forgeyard/concurrency/shared/epoch"
)

// maxResume separates a recovery from the wait after a data loss, 62.5 s, also on a starved
// machine. The tests print the time that it took.
const maxResume = 30 * time.Second

const rounds = 5

// incident makes the standby the primary.
type incident func(primary, standby *member)

// result is what users saw of an incident.
type result struct {
	resumed time.Duration // from the return of the database to the first write under a new grant
	lost    []string      // running jobs
	blocked []string      // scopes
}

func isLong() bool { return os.Getenv("LONG") != "" }

func skipUnlessLong(t *testing.T) {
	t.Helper()
	if !isLong() {
		t.Skip("it takes minutes: set LONG=1")
	}
	t.Parallel()
}

func TestASwitchoverLosesNoJob(t *testing.T) {
	t.Parallel()
	f := startFleet(t, synchronous, "")
	f.requireHarmless(f.db.switchOver)
	f.finishJobs()
}

func TestRepeatedFailoversLoseNoJob(t *testing.T) {
	skipUnlessLong(t)
	for _, mode := range []replication{synchronous, asynchronous} {
		for _, name := range []string{"switchover", "kill"} {
			t.Run(name+"/"+string(mode), func(t *testing.T) {
				t.Parallel()
				f := startFleet(t, mode, "")
				fail := f.db.switchOver
				if name == "kill" {
					fail = func(primary, standby *member) { f.db.killPrimary(primary, standby) }
				}
				for range rounds {
					f.requireHarmless(fail)
				}
				doctor, _ := f.runCommand("concurrency", "doctor") // its exit code tells of the one standby
				require.Contains(t, string(doctor), "standby")
				require.NotContains(t, string(doctor), "was uncertain", "no node flaps")
				f.finishJobs()
			})
		}
	}
}

func TestAStandbyThatLacksGrantsLosesNoJob(t *testing.T) {
	skipUnlessLong(t)
	f := startFleet(t, asynchronous, "")
	f.requireHarmless(func(primary, standby *member) {
		f.db.pauseReplication()
		paused := time.Now()
		waitUntil(t, "ten short jobs have run", func() bool {
			return len(f.findWrites(func(w write) bool { return w.Path == "/plans/short" && w.at.After(paused) })) >= 10
		})
		f.db.killPrimary(primary, standby)
	})
	f.finishJobs()
}

func TestAReplicaThatDiesWithThePrimaryLosesNoJobIfFailoversAreDeclaredLossless(t *testing.T) {
	skipUnlessLong(t)
	f := startFleet(t, strict, "lossless")
	f.requireHarmless(f.killReplicaAndPrimary)
	f.finishJobs()
}

// Nobody knows what that replica has granted, so its failover counts as a data loss.
func TestAReplicaThatDiesWithThePrimaryStopsGrantsOtherwise(t *testing.T) {
	skipUnlessLong(t)
	f := startFleet(t, synchronous, "")
	f.awaitExpiryOfDeadRunner()
	require.Greater(t, f.runIncident(f.killReplicaAndPrimary).resumed, time.Minute)
}

func TestAReplicaThatDiesDuringASwitchoverLosesNoJob(t *testing.T) {
	skipUnlessLong(t)
	f := startFleet(t, synchronous, "")
	f.awaitExpiryOfDeadRunner()
	r := f.runIncident(func(primary, standby *member) {
		require.NoError(t, f.Replicas[1].Kill())
		f.db.switchOver(primary, standby)
	})
	require.Greater(t, r.resumed, time.Minute)
	require.Empty(t, r.lost)
	require.Empty(t, r.blocked)
	require.NoError(t, f.runShortJob(f.sidecars[0], "environment:idle-0"))
	f.finishJobs()
}

func TestAJobOutlastsAShortFailoverThatLosesItsGrantAndAReplica(t *testing.T) {
	skipUnlessLong(t)
	f := startFleet(t, asynchronous, "")
	f.awaitExpiryOfDeadRunner()
	f.db.expiresAtOnce = true
	r := f.runIncident(func(primary, standby *member) {
		f.db.pauseReplication()
		f.startJob(f.sidecars[0], "environment:", "idle-1")
		f.startJob(f.sidecars[1], "environment:", "new")
		f.startJob(f.sidecars[2], "workflow-group:", "new-build")
		require.Empty(t, f.awaitJobs(time.Now()))
		f.killReplicaAndPrimary(primary, standby)
	})
	require.Greater(t, r.resumed, time.Minute)
	require.Empty(t, r.lost)
	require.Empty(t, r.blocked)
	f.finishJobs()
}

func TestANodeThatOnlyTheLostCommitsKnewIsAwaitedUntilItIsRemoved(t *testing.T) {
	skipUnlessLong(t)
	f := startIdleFleet(t, asynchronous, "")
	f.awaitExpiryOfDeadRunner()
	f.db.expiresAtOnce = true
	primary, standby := f.db.awaitHealthy()
	f.db.pauseReplication()
	young := f.startSidecarWith(cluster.SidecarConfig{
		Node:      "young",
		Addresses: []string{f.Replicas[0].Nodes}, // the replica that survives
		More:      map[string]any{"session": sessionSettings()},
	})
	require.NoError(t, f.runShortJob(young, "environment:new"))
	require.NoError(t, young.Kill())
	f.killReplicaAndPrimary(primary, standby)

	waitUntil(t, "the pause has ended, and a report is missing", func() bool {
		n, err := f.db.queryInt(t.Context(), `SELECT count(*) FROM authority WHERE data_loss::jsonb -> 'tenants' = '["acme"]'`)
		return err == nil && n == 1
	})
	require.ErrorContains(t, f.runShortJob(f.sidecars[0], "environment:new"), "blocked")
	advice, err := f.runCommand("explain", "acme/environment:new")
	require.NoError(t, err)
	require.Contains(t, string(advice), "nodes remove young")

	_, err = f.runCommand("nodes", "remove", "young", "--reason", "scrapped")
	require.NoError(t, err)
	waitUntil(t, "the scope reopens", func() bool { return len(f.listBlockedScopes()) == 0 })
	require.NoError(t, f.runShortJob(f.sidecars[0], "environment:new"))
}

// awaitExpiryOfDeadRunner returns when that runner counts as dead in a failover. That takes ten minutes after
// its session has expired, so the test moves its times into the past.
func (f *fleet) awaitExpiryOfDeadRunner() {
	waitUntil(f.t, "the session of the dead runner has expired", func() bool {
		n, err := f.db.queryInt(f.t.Context(), `SELECT count(*) FROM session WHERE node = 'dead' AND expires_at < (SELECT min(renewed_at) FROM incarnation)`)
		return err == nil && n == 1
	})
	n, err := f.db.queryInt(f.t.Context(), `WITH
		sessions AS (UPDATE session SET expires_at = expires_at - interval '10 minutes' WHERE node = 'dead' RETURNING 1),
		nodes AS (UPDATE node SET seen_at = seen_at - interval '10 minutes' WHERE split_part(name, '@', 1) = 'dead' RETURNING 1)
		SELECT (SELECT count(*) FROM sessions) + (SELECT count(*) FROM nodes)`)
	require.NoError(f.t, err)
	require.EqualValues(f.t, 2, n)
}

func (f *fleet) killReplicaAndPrimary(primary, standby *member) {
	f.db.killPrimary(primary, standby, f.Replicas[1].Process)
}

// runIncident runs an incident, judges the tokens, and prints what users saw.
func (f *fleet) runIncident(fail incident) result {
	primary, standby := f.db.awaitHealthy()
	var before epoch.Generation
	for _, w := range f.findWrites(func(write) bool { return true }) {
		before = max(before, epoch.Epoch(w.Token).Generation())
	}
	o := f.db.measureOutage(func() { fail(primary, standby) })
	var granted []write
	waitUntil(f.t, "grants resume", func() bool {
		granted = f.findWrites(func(w write) bool { return epoch.Epoch(w.Token).Generation() > before })
		return len(granted) > 0
	})
	r := result{resumed: granted[0].at.Sub(o.until), lost: f.awaitJobs(granted[0].at)}
	waitUntil(f.t, "the scopes reopen after a data loss", func() bool {
		r.blocked = f.listBlockedScopes()
		return r.resumed < maxResume || !slices.Contains(r.blocked, "acme/environment:idle-0") && !slices.Contains(r.blocked, "acme/environment:new")
	})
	promise.Kept(f.t, provider.Judge(f.guard.Log(), true))
	f.t.Logf("the database was away for %.1f s; grants resumed %.1f s after it; %d of %d jobs lost; %d scopes blocked; no token fell",
		o.until.Sub(o.from).Seconds(), r.resumed.Seconds(), len(r.lost), len(f.jobs), len(r.blocked))
	return r
}

func (f *fleet) requireHarmless(fail incident) {
	r := f.runIncident(fail)
	require.Empty(f.t, r.lost)
	require.Empty(f.t, r.blocked)
	require.Less(f.t, r.resumed, maxResume)
	require.NoError(f.t, f.runShortJob(f.sidecars[0], "environment:idle-0"))
	for _, a := range f.Replicas {
		if !hasEnded(a.Process) {
			_, metrics := sendRequest(f.t, http.MethodGet, "http://"+a.Ops+"/metrics", "")
			require.Contains(f.t, metrics, "\nforgeyard_time_pauses_total{cause=\"history-cut\"} 0\n", "the alert ForgeyardHistoryCut fires")
		}
	}
}

func (f *fleet) listBlockedScopes() (names []string) {
	out, err := f.runCommand("concurrency", "blocked", "--scope", "*", "-o", "json") // with the idle ones
	require.NoError(f.t, err)
	var list struct{ Scopes *[]struct{ Scope string } }
	require.NoError(f.t, json.Unmarshal(out, &list))
	require.NotNil(f.t, list.Scopes, "%s", out)
	for _, s := range *list.Scopes {
		names = append(names, s.Scope)
	}
	return names
}
