package versions_test

import (
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/promise"
	"github.com/forgeyard/concurrency/e2e/provider"
	"github.com/forgeyard/concurrency/e2e/relay"
	"github.com/forgeyard/concurrency/shared/pgtest"
)

// failOverDuringUpgrade upgrades one of two replicas, and starts the jobs. Then it promotes a standby
// that has not seen them.
func failOverDuringUpgrade(t *testing.T, from release) *site {
	t.Helper()
	primary, err := pgtest.New(t.Context(), pgtest.Options{})
	require.NoError(t, err)
	t.Cleanup(primary.Stop)
	address := func(db *pgtest.Server) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(db.Port)) }
	way, err := relay.New(address(primary))
	require.NoError(t, err)
	t.Cleanup(way.Close)
	m := installRelease(t, from, "postgres://postgres@"+way.Addr+"/postgres?sslmode=disable")
	m.installProgram("forgeyard-authority", m.new)
	require.NoError(t, m.replicas[0].Stop())
	require.NoError(t, m.replicas[0].Restart(t.Context()))
	standby, err := pgtest.New(t.Context(), pgtest.Options{Basebackup: primary})
	require.NoError(t, err)
	t.Cleanup(standby.Stop)
	standby.Kill() // it follows no more
	s := m.startJobs()

	primary.Kill()
	require.NoError(t, standby.Start(t.Context()))
	require.NoError(t, standby.Promote(t.Context()))
	way.Target(address(standby))
	way.Cut()
	return s
}

// A replica of the first release cannot check in, so the failover is a data loss, as it was before.
func TestAFailoverInTheMiddleOfAnUpgradeMakesNoSecondOwner(t *testing.T) {
	t.Parallel()
	s := failOverDuringUpgrade(t, firstRelease(t))
	s.holder.requireExit(115)
	require.Greater(t, s.next.waitForLine("epoch "), s.epoch, "both have 18 digits")
	s.next.goesOn("after the failover")
	require.NoError(t, s.next.in.Close())
	s.next.requireExit(0)
	promise.Kept(t, provider.Judge(s.provider.Log(), true))
}

func TestFailover_DuringAnUpgradeEndsNoJob(t *testing.T) {
	t.Parallel()
	s := failOverDuringUpgrade(t, previousRelease(t))
	tick := time.NewTicker(productionSession().TTL / 3)
	defer tick.Stop()
	for range 4 { // by then a lease that was lost has ended
		<-tick.C
		s.goesOn("after the failover")
	}
	s.finishJobs()
}
