package versions_test

import (
	"errors"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/promise"
	"github.com/forgeyard/concurrency/e2e/provider"
	"github.com/forgeyard/concurrency/e2e/relay"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// halfUpgraded is an installation whose first replica is new, and whose second one is old.
type halfUpgraded struct {
	*machine
	primary, standby *pgtest.Server
	way              *relay.Relay // The replicas reach their database through it.
}

func databaseAddress(db *pgtest.Server) string {
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(db.Port))
}

func upgradeOneReplica(t *testing.T, from release, session cluster.Session) *halfUpgraded {
	t.Helper()
	// The standby inherits this setting. Otherwise it syncs all its files at its start, in the middle of the outage.
	settings := map[string]string{"fsync": "off"}
	primary, err := pgtest.New(t.Context(), pgtest.Options{Settings: settings})
	require.NoError(t, err)
	t.Cleanup(primary.Stop)
	way, err := relay.New(databaseAddress(primary))
	require.NoError(t, err)
	t.Cleanup(way.Close)
	m := installedWithSession(t, from, "postgres://postgres@"+way.Addr+"/postgres?sslmode=disable", session)
	m.installProgram("forgeyard-authority", m.new)
	require.NoError(t, m.Replicas[0].Stop())
	require.NoError(t, m.Replicas[0].Restart(t.Context()))
	return &halfUpgraded{machine: m, primary: primary, way: way}
}

// makeStaleStandby makes a standby that gets no later commit.
func (h *halfUpgraded) makeStaleStandby() {
	h.t.Helper()
	standby, err := pgtest.New(h.t.Context(), pgtest.Options{Basebackup: h.primary})
	require.NoError(h.t, err)
	h.t.Cleanup(standby.Stop)
	standby.Kill()
	h.standby = standby
}

func (h *halfUpgraded) failOver() {
	h.t.Helper()
	h.primary.Kill()
	require.NoError(h.t, h.standby.Start(h.t.Context()))
	require.NoError(h.t, h.standby.Promote(h.t.Context()))
	h.way.Target(databaseAddress(h.standby))
	h.way.Cut()
}

// awaitRow returns the text that a query selects from the promoted standby, as soon as it finds a row.
func (h *halfUpgraded) awaitRow(query string) (text string) {
	h.t.Helper()
	db, err := pgx.Connect(h.t.Context(), h.standby.URL("postgres"))
	require.NoError(h.t, err)
	defer db.Close(h.t.Context())
	poll.Until(waitTimeout, 20*time.Millisecond, func() bool {
		err = db.QueryRow(h.t.Context(), query).Scan(&text)
		return !errors.Is(err, pgx.ErrNoRows)
	})
	require.NoError(h.t, err, query)
	return text
}

// failOverDuringUpgrade upgrades one of two replicas, and starts the jobs. Then it promotes a standby
// that has not seen them.
func failOverDuringUpgrade(t *testing.T, from release) *site {
	t.Helper()
	h := upgradeOneReplica(t, from, steadySession())
	h.makeStaleStandby()
	s := h.startJobs()
	h.failOver()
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
	tick := time.NewTicker(steadySession().TTL / 3)
	defer tick.Stop()
	for range 4 { // by then a lease that was lost has ended
		<-tick.C
		s.goesOn("after the failover")
	}
	s.finishJobs()
}

// One replica makes the lost commits, checks in and dies. So the other one has to replay them from that check-in.
func TestFailover_ReplaysTheCheckInOfTheOtherRelease(t *testing.T) {
	t.Parallel()
	for i, name := range []string{"old reads new", "new reads old"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := upgradeOneReplica(t, previousRelease(t), cluster.LongSession())
			writer := h.Replicas[i]
			reader := h.Replicas[1-i]
			h.nodes = nil // The jobs get nodes that know only the writer.
			h.addNode("node-c", writer.Nodes)
			h.addNode("node-d", writer.Nodes)
			h.makeStaleStandby()
			s := h.startJobs()
			const loseResponse = `curl -sS -X PUT -d half "$FORGEYARD_URL_PLANS/plans/half?answer=lost"`
			h.userWith(h.old).startJob(h.nodes[0], "acme/environment:half", loseResponse, "--wait", "1m", "--ordinal", "43").requireExit(0)

			require.NoError(t, reader.Pause())
			h.failOver()
			checkIn := h.awaitRow(`SELECT check_in FROM incarnation WHERE check_in <> ''`)
			require.NoError(t, writer.Kill())
			require.NoError(t, reader.Resume())

			require.Regexp(t, `\[\]\{.*"causes":`, checkIn, "the trailer has the cause of the unknown write")
			require.Equal(t, name == "old reads new", strings.Contains(checkIn, `"started_ordinals":`))
			require.Equal(t, "no-response", h.awaitRow(`SELECT unknown_cause FROM effect WHERE state = 'unknown'`))
			require.NoError(t, writer.Restart(t.Context()))
			s.goesOn("after the failover")
			s.finishJobs()
		})
	}
}
