package scenario_test

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/promise"
	"github.com/forgeyard/concurrency/e2e/provider"
	"github.com/forgeyard/concurrency/e2e/relay"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// The longest session of the scenarios that cut the history: nobody is granted
// within it afterwards.
const (
	longestTTL = 6 * time.Second
	shortDelay = 600 * time.Millisecond
)

// failoverBench is an authority whose database can be replaced under it.
type failoverBench struct {
	*bench
	db       *pgtest.Server
	name     string // of the database
	way      *relay.Relay
	provider *provider.Provider
	target   string
	cut      time.Time // nothing of the former database was confirmed after it
	a, b     *cluster.Sidecar
	tokens   map[string]map[uint64]bool // every epoch seen, by scope
}

func onMovableDatabase(t *testing.T, session cluster.Session, longest time.Duration) *failoverBench {
	t.Helper()
	db, err := pgtest.New(t.Context(), pgtest.Options{})
	require.NoError(t, err)
	m := &failoverBench{db: db, tokens: map[string]map[uint64]bool{}, provider: provider.New()}
	t.Cleanup(func() { m.db.Stop() })
	name, err := url.Parse(db.Database(noCleanupT{t}))
	require.NoError(t, err)
	m.name = strings.TrimPrefix(name.Path, "/")
	m.way, err = relay.New(net.JoinHostPort("127.0.0.1", strconv.Itoa(db.Port)))
	require.NoError(t, err)
	t.Cleanup(m.way.Close)
	srv := httptest.NewServer(m.provider)
	t.Cleanup(srv.Close)
	m.target = srv.URL
	m.bench = startBenchWith(t, cluster.Serving{
		PostgresURL: "postgres://postgres@" + m.way.Addr + "/" + m.name + "?sslmode=disable",
		Policy:      map[string]any{"version": 1, "rules": []any{map[string]any{"match": "acme/environment:free-*", "on_unclean_end": "free"}}},
		Timing:      map[string]any{"max_ttl": longest.String(), "lock_delay": shortDelay.String(), "interval": "1s", "sweep": "200ms", "sweep_grace": "500ms"},
	})
	providers := []cluster.Provider{{Name: "plans", URL: srv.URL}}
	m.a = m.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: session, Providers: providers, Settle: time.Second})
	m.b = m.StartSidecar(cluster.SidecarConfig{Node: "node-b", Session: session, Providers: providers, Settle: time.Second})
	return m
}

// noCleanupT keeps a database from being dropped with the test: its server may be
// gone by then.
type noCleanupT struct{ *testing.T }

// Cleanup implements testing.TB.
func (noCleanupT) Cleanup(func()) {}

// moveTo makes another server the database; the former one must be gone.
func (m *failoverBench) moveTo(next *pgtest.Server) {
	m.db.Stop()
	m.db, m.cut = next, time.Now()
	m.way.Target(net.JoinHostPort("127.0.0.1", strconv.Itoa(next.Port)))
	m.way.Cut()
}

// acquireAndWrite acquires a scope, writes under it, and demands a token that nobody had.
func (m *failoverBench) acquireAndWrite(s *cluster.Sidecar, scope string) *pb.HoldEvent {
	m.t.Helper()
	h, err := s.Local().Acquire(timeoutContext(m.t, time.Minute), &pb.HoldRequest{
		Scope:  scope,
		Holder: &pb.Holder{Kind: "controller", Id: "plans"}, // the loss of a job's lease would block its scope
		Detach: durationpb.New(time.Hour),
		Wait:   durationpb.New(50 * time.Second),
	})
	require.NoError(m.t, err)
	if m.tokens[scope] == nil {
		m.tokens[scope] = map[uint64]bool{}
	}
	require.False(m.t, m.tokens[scope][h.GetEpoch()], "%s: token %d was issued twice", scope, h.GetEpoch())
	for e := range m.tokens[scope] {
		require.Greater(m.t, h.GetEpoch(), e)
	}
	m.tokens[scope][h.GetEpoch()] = true
	require.Equal(m.t, http.StatusNoContent, m.sendWrite(h))
	return h
}

func (m *failoverBench) sendWrite(h *pb.HoldEvent) int {
	m.t.Helper()
	req, err := http.NewRequestWithContext(m.t.Context(), http.MethodPut, h.GetBaseUrls()["plans"]+"/plans/x", strings.NewReader(h.GetLease()))
	require.NoError(m.t, err)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(m.t, err)
	resp.Body.Close()
	return resp.StatusCode
}

// sendStaleWrite sends a request with an old token past every sidecar.
func (m *failoverBench) sendStaleWrite(h *pb.HoldEvent) int {
	m.t.Helper()
	req, err := http.NewRequestWithContext(m.t.Context(), http.MethodPut, m.target+"/plans/x", strings.NewReader("stale"))
	require.NoError(m.t, err)
	req.Header.Set(guard.HeaderToken, strconv.FormatUint(h.GetEpoch(), 10))
	req.Header.Set(guard.HeaderScope, h.GetScope())
	req.Header.Set(guard.HeaderLease, h.GetLease())
	resp, err := http.DefaultClient.Do(req)
	require.NoError(m.t, err)
	resp.Body.Close()
	return resp.StatusCode
}

func (m *failoverBench) release(s *cluster.Sidecar, h *pb.HoldEvent) {
	m.t.Helper()
	_, err := s.Local().Release(m.t.Context(), h.GetHoldKey())
	require.NoError(m.t, err)
}

func (m *failoverBench) runForgeyard(args ...string) ([]byte, error) {
	return exec.CommandContext(context.WithoutCancel(m.t.Context()), m.Forgeyard(), append(args, "-c", m.Authority.OperatorConfig)...).CombinedOutput()
}

func (m *failoverBench) readGeneration() uint32 {
	m.t.Helper()
	out, err := m.runForgeyard("concurrency", "status", "-o", "json")
	require.NoError(m.t, err, "%s", out)
	st := &pb.GetStatusResponse{}
	require.NoError(m.t, protojson.Unmarshal(out, st))
	return st.GetGeneration()
}

// listClosedScopes lists the scopes that are closed.
func (m *failoverBench) listClosedScopes() map[string]bool {
	m.t.Helper()
	out, err := m.runForgeyard("concurrency", "blocked", "-o", "json")
	require.NoError(m.t, err, "%s", out)
	list := &pb.ListBlockedResponse{}
	require.NoError(m.t, protojson.Unmarshal(out, list))
	closed := map[string]bool{}
	for _, s := range list.GetScopes() {
		closed[s.GetScope()] = true
	}
	return closed
}

// endRecovery ends a recovery, which must have waited for an operator.
func (m *failoverBench) endRecovery() {
	m.t.Helper()
	out, err := m.runForgeyard("reopen", "--end-recovery", "--seen", "no other node has worked")
	require.NoError(m.t, err, "%s", out)
	require.Contains(m.t, string(out), "the recovery has ended")
}

// waitUntilOpen waits until a scope that the cut has closed is open again: every node has said
// what it left.
func (m *failoverBench) waitUntilOpen(scope string) {
	m.t.Helper()
	require.Eventually(m.t, func() bool { return !m.listClosedScopes()[scope] }, 30*time.Second, 200*time.Millisecond)
	out, err := m.runForgeyard("concurrency", "audit", scope)
	require.NoError(m.t, err, "%s", out)
	require.Contains(m.t, string(out), "scope-reopened")
}

// loseData runs what makes the store forget, and proves what must hold after
// it: nobody acts for the longest ttl, every old token is refused, reconciling
// scopes are closed, and reopen when the recovery has ended and their nodes have accounted for them.
func (m *failoverBench) loseData(known, forgotten *pb.HoldEvent, free string, replace func()) {
	t := m.t
	before := m.readGeneration()
	replace()
	next := m.acquireAndWrite(m.a, free)
	require.Greater(t, time.Since(m.cut), longestTTL, "granted inside the ttl of a holder that was forgotten")
	t.Logf("generation %d -> %d without anybody's doing; first grant %s after the cut (nobody before %s)", before, m.readGeneration(), time.Since(m.cut).Round(time.Millisecond), longestTTL+shortDelay)
	require.Greater(t, m.readGeneration(), before)
	require.Equal(t, uint64(m.readGeneration()), next.GetEpoch()>>40)
	m.endRecovery()
	for _, old := range []*pb.HoldEvent{known, forgotten} {
		require.Equal(t, http.StatusPreconditionFailed, m.sendWrite(old), "the gate of the old holder")
		out, err := m.runForgeyard("concurrency", "force-release", old.GetScope(), "--epoch", strconv.FormatUint(old.GetEpoch(), 10), "--reason", "stale")
		require.False(t, err == nil && strings.Contains(string(out), "draining"), "the authority took an old epoch: %s", out)
		m.waitUntilOpen(old.GetScope())
		fresh := m.acquireAndWrite(m.b, old.GetScope())
		require.Equal(t, http.StatusConflict, m.sendStaleWrite(old), "the guard refuses the old token")
		m.release(m.b, fresh)
	}
	m.release(m.a, next)
	promise.Kept(t, provider.Judge(m.provider.Log(), false))
}

func TestFC51_LaggingStandbyIsPromoted(t *testing.T) {
	m := onMovableDatabase(t, shortSession(), longestTTL)
	known := m.acquireAndWrite(m.a, "acme/environment:known")
	standby, err := pgtest.New(t.Context(), pgtest.Options{Basebackup: m.db})
	require.NoError(t, err)
	standby.Kill() // it follows no more
	forgotten := m.acquireAndWrite(m.b, "acme/environment:forgotten")
	lost := m.acquireAndWrite(m.b, "acme/environment:free-1")
	require.NotEmpty(t, lost)
	m.loseData(known, forgotten, "acme/environment:free-1", func() {
		m.promoteWithoutReplica(standby)
	})
}

// promoteStandby kills the primary, and promotes a standby that has stopped to follow it.
func (m *failoverBench) promoteStandby(standby *pgtest.Server) {
	m.db.Kill()
	require.NoError(m.t, standby.Start(m.t.Context()))
	require.NoError(m.t, standby.Promote(m.t.Context()))
	m.moveTo(standby)
}

// promoteWithoutReplica also kills the only replica, which knew what the standby lacks. Nothing
// then tells the failover from a restore.
func (m *failoverBench) promoteWithoutReplica(standby *pgtest.Server) {
	require.NoError(m.t, m.Authority.Kill())
	m.promoteStandby(standby)
	require.NoError(m.t, m.Authority.Restart(m.t.Context()))
}

// Field case FC-51: A failover to a lagging standby lost committed grants
// (https://patroni.readthedocs.io/en/latest/replication_modes.html).
// Here: The replicas write the lost grants again. If they cannot, older tokens are refused and scopes are reconciled.
func TestFC51_TheReplicaWritesAgainWhatALaggingStandbyLacks(t *testing.T) {
	// A lease outlives what a promotion takes, on a busy machine too.
	session := cluster.Session{TTL: time.Minute, Interval: time.Second, UncertainAfter: 40 * time.Second, KillGrace: time.Second, Margin: 12 * time.Second}
	m := onMovableDatabase(t, session, session.TTL)
	ended := m.acquireAndWrite(m.a, "acme/environment:ended")
	standby, err := pgtest.New(t.Context(), pgtest.Options{Basebackup: m.db})
	require.NoError(t, err)
	standby.Kill() // it follows no more
	m.release(m.a, ended)
	lost := m.acquireAndWrite(m.b, "acme/environment:lost")
	out, err := m.runForgeyard("concurrency", "freeze", "acme/environment:frozen", "--new", "--until", "1h", "--reason", "audit")
	require.NoError(t, err, "%s", out)
	before := m.readGeneration()

	m.promoteStandby(standby)
	m.release(m.b, m.acquireAndWrite(m.b, ended.GetScope()))
	require.Greater(t, m.readGeneration(), before)
	require.Equal(t, http.StatusNoContent, m.sendWrite(lost), "the lease goes on")
	_, err = m.b.Local().Acquire(timeoutContext(t, time.Minute), &pb.HoldRequest{Scope: "acme/environment:frozen", Detach: durationpb.New(time.Hour)})
	require.ErrorContains(t, err, "audit")
	require.Empty(t, m.listClosedScopes())
	m.release(m.b, lost)
	m.release(m.a, m.acquireAndWrite(m.a, lost.GetScope()))
	promise.Kept(t, provider.Judge(m.provider.Log(), false))
}

// TestFC51_ARequestInFlightAtTheFailoverKeepsItsScopeClosed: only the node knows of the request
// and of its lease.
func TestFC51_ARequestInFlightAtTheFailoverKeepsItsScopeClosed(t *testing.T) {
	m := onMovableDatabase(t, shortSession(), longestTTL)
	standby, err := pgtest.New(t.Context(), pgtest.Options{Basebackup: m.db})
	require.NoError(t, err)
	standby.Kill() // it follows no more
	const scope = "acme/environment:forgotten"
	h := m.acquireAndWrite(m.b, scope)
	sent := len(m.provider.Log())
	speak := m.provider.Mute("/plans/x")
	defer speak()
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		req, err := http.NewRequest(http.MethodPut, h.GetBaseUrls()["plans"]+"/plans/x", strings.NewReader("late"))
		if err != nil {
			return
		}
		if resp, err := http.DefaultClient.Do(req); err == nil {
			resp.Body.Close()
		}
	}()
	require.Eventually(t, func() bool { return len(m.provider.Log()) > sent }, time.Minute, 20*time.Millisecond)
	m.promoteWithoutReplica(standby)
	<-answered
	speak()

	left := &pb.GetEvidenceResponse{}
	require.Eventually(t, func() bool {
		out, err := m.runForgeyard("concurrency", "evidence", scope, "-o", "json")
		if err != nil || protojson.Unmarshal(out, left) != nil || !left.GetEvidence().GetComplete() {
			return false
		}
		effects := left.GetEvidence().GetEffects()
		return len(effects) > 0 && effects[0].GetEffect().GetState() != "started" // the node reports the outcome after the request
	}, time.Minute, 200*time.Millisecond)
	effect := left.GetEvidence().GetEffects()[0].GetEffect()
	require.Equal(t, "unknown", effect.GetState())
	require.Equal(t, "node-b", effect.GetNode())
	require.Eventually(t, func() bool { // while nobody is granted anything, a person is not either
		_, err := m.runForgeyard("concurrency", "reconcile", scope, "--reason", "failover")
		return err == nil
	}, time.Minute, 200*time.Millisecond)
	out, err := m.runForgeyard("concurrency", "resolve", scope, "--reopen", "x")
	require.Error(t, err)
	require.Contains(t, string(out), effect.GetId())
	out, err = m.runForgeyard("concurrency", "resolve", scope, "--effect", effect.GetId(), "--outcome", "failed", "--seen", "no plan", "--reopen", "looked")
	require.NoError(t, err, "%s", out)
	m.release(m.a, m.acquireAndWrite(m.a, scope))
}

// Field case FC-52: A restored dump had locks that were months old
// (https://github.com/nordic-institute/X-Road/issues/3076). Revisions went backwards
// (https://github.com/etcd-io/etcd/issues/16028).
// Here: A database that is restored from a dump, a base backup, a copy or a snapshot is recognised. No old lease is
// live, and new tokens are higher than all earlier ones. DESIGN 5.8 names the exceptions.
//
// Promise: The authority notices a data loss. That is a failover that it cannot recover, a Postgres that was restored
// from a dump, a base backup, a copy or a snapshot, or an SQLite file that was replaced by an older copy. It then
// refuses old tokens, grants nothing while a forgotten holder could still act, and closes each scope whose policy is
// not free. Unless it is a failover, only an operator opens them. Idle scopes add no time to that.
// Limit: Reservations from after the copy are lost.
func TestFC52_FC97_OldDumpIsRestoredTwice(t *testing.T) {
	m := onMovableDatabase(t, shortSession(), longestTTL)
	m.release(m.a, m.acquireAndWrite(m.a, "acme/environment:known")) // used before the dump
	dump, err := m.db.Dump(t.Context(), m.name)
	require.NoError(t, err)
	for range 2 { // the same dump
		known := m.acquireAndWrite(m.a, "acme/environment:known")
		forgotten := m.acquireAndWrite(m.b, "acme/environment:forgotten")
		lost := m.acquireAndWrite(m.b, "acme/environment:free-1")
		require.NotEmpty(t, lost)
		m.loseData(known, forgotten, "acme/environment:free-1", func() {
			next, err := pgtest.New(t.Context(), pgtest.Options{})
			require.NoError(t, err)
			require.NoError(t, next.Restore(t.Context(), m.name, dump))
			m.db.Kill()
			m.moveTo(next)
		})
	}
	t.Logf("tokens %v", m.tokens)
}

func TestPlannedSwitchoverKeepsTheLeases(t *testing.T) {
	// A lease outlives what a promotion takes, on a busy machine too.
	session := cluster.Session{TTL: 15 * time.Second, Interval: time.Second, UncertainAfter: 10 * time.Second, KillGrace: time.Second, Margin: 3 * time.Second}
	m := onMovableDatabase(t, session, session.TTL)
	held := m.acquireAndWrite(m.a, "acme/environment:known")
	standby, err := pgtest.New(t.Context(), pgtest.Options{Basebackup: m.db})
	require.NoError(t, err)
	before := m.readGeneration()
	config := m.Dir + "/authority/authority.yaml"
	out, err := exec.CommandContext(t.Context(), m.Bin+"/forgeyard-authority", "prepare-switchover", "-c", config).CombinedOutput()
	require.NoError(t, err, "%s", out)
	refused, err := m.runForgeyard("concurrency", "status")
	require.NoError(t, err, "%s", refused)
	_, err = m.b.Local().Acquire(timeoutContext(t, time.Minute), &pb.HoldRequest{Scope: "acme/environment:free-2", Detach: durationpb.New(time.Hour)})
	require.ErrorContains(t, err, "no lease is granted", "nothing is granted while it is prepared")
	require.NoError(t, standby.CaughtUp(t.Context(), m.db))
	stopped := time.Now()
	m.db.Kill()
	require.NoError(t, standby.Promote(t.Context()))
	m.moveTo(standby)
	away := time.Since(stopped)
	t.Logf("no database for %s; a lease lasts %s", away.Round(time.Millisecond), session.TTL-session.Margin)
	require.Less(t, away, session.TTL-session.Margin-2*session.Interval, "this promotion took longer than any lease may live without a database")
	next := m.acquireAndWrite(m.b, "acme/environment:free-2")
	require.Greater(t, m.readGeneration(), before)
	require.Equal(t, http.StatusNoContent, m.sendWrite(held), "the lease of before goes on")
	require.Empty(t, m.listClosedScopes())
	m.release(m.b, next)
	m.release(m.a, held)
}
