package replicas_test

import (
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/relay"
	"github.com/forgeyard/concurrency/sidecar"
)

// failoverSession is a steady session whose nodes have found another replica long before
// they lose anything.
func failoverSession() sidecar.SessionConfig {
	s := steadySession()
	s.TTL = longSession().TTL
	s.Margin = longSession().Margin
	return s
}

// sweepGrace is the default time after which the sweeper ends an expired lease that nobody waits for.
const sweepGrace = 15 * time.Second

// A replica that is stopped, and goes on with whatever it was in the middle of, revokes nothing that is live.
// It was stopped for long enough to take every lease for expired. Its sidecars have left it by then: it accepts
// connections and does not answer.
func TestFC07_AStalledReplicaRevokesNothingThatIsLive(t *testing.T) {
	s := newSite(t)
	session := failoverSession()
	f := s.startFleet(fleetSize()/2, 2, session)
	stalled := s.Replicas[0]
	on := s.ensureMembersOn(f, stalled)
	before := f.epochs()
	stopLoad := f.startLoad(time.Second)
	longest := s.watchRenewalGaps(session.TTL)
	began := time.Now()
	require.NoError(t, stalled.Pause())
	moved := waitUntil(t, session.TTL, "nobody waits for the stalled replica", func() bool { return countEqual(f.uplinks(), stalled.Nodes) == 0 })
	letTimePass(t, session.TTL+lockDelay+sweepGrace-time.Since(began))
	require.NoError(t, stalled.Resume())
	resumed := time.Now()
	letTimePass(t, lockDelay+sweepGrace)
	stopLoad()
	t.Logf("stopped for %s: %d of %d sidecars moved within %s; longest renewal gap %s of ttl %s, uncertain after %s; %d of %d holds were uncertain for a moment",
		resumed.Sub(began).Round(time.Millisecond), on, len(f.members), moved.Round(time.Millisecond),
		longest().Round(time.Millisecond), session.TTL, session.UncertainAfter, f.uncertain.Load(), len(before))
	t.Logf("load: %d pairs, slowest %s", f.pairs.Load(), time.Duration(f.slowest.Load()).Round(time.Millisecond))
	s.requireNoLeaseLost(f, before)
	require.NoError(t, stalled.Stop(), "it works again, and stops as it should")
}

// A replica that runs and answers, but cannot reach Postgres, is left like one
// that is stopped; when Postgres answers it again it serves again.
func TestAReplicaCutOffFromPostgresIsLeft(t *testing.T) {
	t.Parallel()
	s := newDatabase(t)
	r, err := relay.New(net.JoinHostPort("127.0.0.1", strconv.Itoa(s.postgres.Port)))
	require.NoError(t, err)
	t.Cleanup(r.Close)
	_, text, err := net.SplitHostPort(r.Addr)
	require.NoError(t, err)
	port, err := strconv.Atoi(text)
	require.NoError(t, err)
	s.startReplicas(func(replica int) cluster.Serving {
		if replica == 0 {
			return cluster.Serving{PostgresURL: s.postgresURLVia(port)}
		}
		return cluster.Serving{PostgresURL: s.url}
	})
	session := failoverSession()
	f := s.startFleet(50, 2, session)
	cut := s.Replicas[0]
	on := s.ensureMembersOn(f, cut)
	before := f.epochs()
	longest := s.watchRenewalGaps(session.TTL)
	r.Silence(relay.ToServer, true)
	moved := waitUntil(t, session.TTL, "nobody waits for the replica without Postgres", func() bool { return countEqual(f.uplinks(), cut.Nodes) == 0 })
	letTimePass(t, session.TTL+lockDelay)
	r.Heal()
	letTimePass(t, sweepGrace)
	t.Logf("%d of %d sidecars left the replica within %s; longest renewal gap %s of ttl %s, uncertain after %s; %d of %d holds were uncertain for a moment",
		on, len(f.members), moved.Round(time.Millisecond), longest().Round(time.Millisecond), session.TTL, session.UncertainAfter, f.uncertain.Load(), len(before))
	s.requireNoLeaseLost(f, before)
}
