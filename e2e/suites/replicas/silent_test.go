package replicas_test

import (
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/freeze"
	"github.com/forgeyard/concurrency/e2e/relay"
	"github.com/forgeyard/concurrency/sidecar"
)

// Every connection to Postgres dies at once and none is closed: no packet comes back, as
// after a firewall has lost its state. More replicas would not help.
func TestFC20_ConnectionsToPostgresThatDiedSilentlyCostNoLease(t *testing.T) {
	t.Parallel()
	s := newDatabase(t)
	r, err := relay.New(net.JoinHostPort("127.0.0.1", strconv.Itoa(s.postgres.Port)))
	require.NoError(t, err)
	t.Cleanup(r.Close)
	_, text, err := net.SplitHostPort(r.Addr)
	require.NoError(t, err)
	port, err := strconv.Atoi(text)
	require.NoError(t, err)
	s.startReplicas(func(int) cluster.Serving { return cluster.Serving{PostgresURL: s.postgresURLVia(port)} })
	// The nodes react as quickly as by default. Their leases last longer, so that a freeze of the machine ends none.
	defaults := sidecar.DefaultConfig().Session
	session := longSession()
	session.UncertainAfter = defaults.UncertainAfter
	f := s.startFleet(12, 2, session)
	before := f.epochs()
	stopLoad := f.startLoad(time.Second)
	freezes := freeze.StartWatcher(t.Context())
	longest := s.watchRenewalGaps(session.TTL)
	for range 2 {
		pairs := f.pairs.Load()
		r.Forget()
		served := waitUntil(t, time.Minute, "commands are served again", func() bool { return f.pairs.Load() > pairs+int64(len(f.members)) })
		t.Logf("commands were served again after %s", served.Round(time.Millisecond))
		letTimePass(t, defaults.TTL)
	}
	stopLoad()
	gap := longest()
	t.Logf("longest renewal gap %s of ttl %s, uncertain after %s; %d of %d holds were uncertain for a moment",
		gap.Round(time.Millisecond), session.TTL, session.UncertainAfter, f.uncertain.Load(), len(before))
	s.requireNoLeaseLost(f, before)
	hardDeadline := defaults.TTL - defaults.Margin
	require.Less(t, gap, hardDeadline+freezes.MeasureLongest(), "a default session would have lost its leases")
}
