package versions_test

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite" // the driver named "sqlite"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/promise"
	"github.com/forgeyard/concurrency/e2e/provider"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// machine is a folder of installed programs. They are links, which an installation replaces
// while the processes go on.
type machine struct {
	*fixture.Stack
	t        *testing.T
	old, new version
	session  cluster.Session // of the nodes
	nodes    []*cluster.Sidecar
	provider *provider.Provider
	plansURL string // of the provider
}

func (m *machine) installProgram(program string, v version) {
	m.t.Helper()
	link := filepath.Join(m.Bin, program)
	require.NoError(m.t, os.RemoveAll(link))
	require.NoError(m.t, os.Symlink(filepath.Join(v.bin, program), link))
}

// userWith returns a user or a job with the command of one version.
func (m *machine) userWith(v version) user { return user{t: m.t, command: v, authority: m.Replicas[0]} }

// installRelease installs a site of an old release: one authority on the embedded store, or two on Postgres, and
// two nodes.
func installRelease(t *testing.T, from release, postgres string) *machine {
	t.Helper()
	return installedWithSession(t, from, postgres, steadySession())
}

func installedWithSession(t *testing.T, from release, postgres string, session cluster.Session) *machine {
	t.Helper()
	m := &machine{t: t, provider: provider.New(), session: session}
	m.old, m.new = buildVersions(t, from)
	m.Stack = fixture.New(t)
	m.PredatesGrace = m.old.predatesGrace
	m.Bin = filepath.Join(m.Dir, "bin")
	require.NoError(t, os.Mkdir(m.Bin, 0o700))
	m.installProgram("forgeyard-authority", m.old)
	m.installProgram("forgeyard-sidecar", m.old)
	rules := []any{map[string]any{"match": "acme/*", "why": "scenarios", "on_unclean_end": "free"}}
	if from.isPrevious {
		rules = append(rules, map[string]any{"match": "acme/custom:delegated-*", "why": "scenarios", "on_unclean_end": "free", "delegate": "1m"})
	}
	timing := map[string]any{"max_ttl": session.TTL.String()} // nobody is granted anything for so long after a restore
	serving := cluster.Serving{PostgresURL: postgres, Timing: timing, Policy: map[string]any{"version": 1, "rules": rules}}
	var addresses []string
	for len(m.Replicas) == 0 || postgres != "" && len(m.Replicas) < 2 {
		addresses = append(addresses, m.StartAuthority(serving).Nodes)
	}
	srv := httptest.NewServer(m.provider)
	t.Cleanup(srv.Close)
	m.plansURL = srv.URL
	m.addNode("node-a", addresses...)
	m.addNode("node-b", addresses...)
	return m
}

// upgradeAllReplicas stops every replica before it starts a new one.
func (m *machine) upgradeAllReplicas() {
	m.t.Helper()
	for _, a := range m.Replicas {
		require.NoError(m.t, a.Stop())
	}
	m.installProgram("forgeyard-authority", m.new)
	for _, a := range m.Replicas {
		require.NoError(m.t, a.Restart(m.t.Context()))
	}
}

func (m *machine) upgradeReplicasOneByOne() {
	m.t.Helper()
	m.installProgram("forgeyard-authority", m.new)
	for _, a := range m.Replicas {
		require.NoError(m.t, a.Stop())
		require.NoError(m.t, a.Restart(m.t.Context()))
	}
}

// addNode starts the installed sidecar, for the replicas with these addresses.
func (m *machine) addNode(name string, addresses ...string) {
	m.t.Helper()
	s := m.StartSidecar(cluster.SidecarConfig{
		Node:      name,
		Session:   m.session,
		Providers: []cluster.Provider{{Name: "plans", URL: m.plansURL}},
		Addresses: addresses,
	})
	m.nodes = append(m.nodes, s)
}

// steadySession outlasts a restart or a failover during which the machine freezes. It is shorter than
// cluster.LongSession, because some tests wait for its end.
func steadySession() cluster.Session {
	return cluster.Session{
		TTL:            30 * time.Second,
		Interval:       time.Second,
		UncertainAfter: 20 * time.Second,
		KillGrace:      2 * time.Second,
		Margin:         5 * time.Second,
	}
}

// site is what goes on while the programs are replaced: one run writes, another one waits.
type site struct {
	*machine
	holder, next *job
	epoch        string
}

const prod = "acme/environment:prod"

func (m *machine) startJobs() *site {
	m.t.Helper()
	// A sidecar that has just started refuses calls until the authority has confirmed the lease.
	const script = `echo "epoch $FORGEYARD_EPOCH"; while read plan; do
		until curl -fsS -X PUT -d "$plan" "$FORGEYARD_URL_PLANS/plans/it"; do sleep 0.2; done; echo "written $FORGEYARD_EPOCH"; done`
	s := &site{machine: m, holder: m.userWith(m.old).startJob(m.nodes[0], prod, script, "--wait", "1m")}
	s.epoch = s.holder.waitForLine("epoch ")
	s.next = m.userWith(m.old).startJob(m.nodes[1], prod, script, "--wait", "5m")
	s.goesOn("at first")
	return s
}

// goesOn checks that the run still writes with its epoch, that the other one still waits, and
// that both nodes can have other scopes.
func (s *site) goesOn(when string) {
	s.t.Helper()
	s.holder.goesOn(when)
	require.Equal(s.t, s.epoch, s.holder.waitForLine("written "), when)
	for i, v := range []version{s.old, s.new} {
		if !v.mayCall(s.old) { // the nodes may still be old
			v = s.old
		}
		s.userWith(v).waitForWaiters(prod, 1)
		s.userWith(v).startJob(s.nodes[i], "acme/environment:other", "true", "--wait", "1m").requireExit(0)
	}
}

// finishJobs lets both runs end, one after the other.
func (s *site) finishJobs() {
	s.t.Helper()
	require.NoError(s.t, s.holder.in.Close())
	s.holder.requireExit(0)
	require.Greater(s.t, s.next.waitForLine("epoch "), s.epoch, "both have 18 digits")
	require.NoError(s.t, s.next.in.Close())
	s.next.requireExit(0)
	promise.Kept(s.t, provider.Judge(s.provider.Log(), true))
}

// restartsNodes replaces the sidecars by the installed program.
func (s *site) restartsNodes(end func(*cluster.Sidecar) error) {
	s.t.Helper()
	for _, node := range s.nodes {
		require.NoError(s.t, end(node))
		require.NoError(s.t, node.Restart(s.t.Context()))
	}
}

// stopSidecar sends one signal, as systemd does. The second signal of Stop would cut a write that is in flight.
func stopSidecar(s *cluster.Sidecar) error {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	return s.Terminate(ctx)
}

// stopWhole also ends the process that keeps the sockets for calls open, as systemd does when a
// service is stopped and not restarted. The old version would find its port taken.
func stopWhole(s *cluster.Sidecar) error {
	if err := stopSidecar(s); err != nil {
		return err
	}
	if conn, err := net.Dial("unix", filepath.Join(s.DataDir(), "next.sock")); err == nil { // without holds there is none
		defer conn.Close()
		_, _ = io.Copy(io.Discard, conn) // it ends when it has handed them over
	}
	for end := time.Now().Add(waitTimeout); time.Now().Before(end); runtime.Gosched() {
		if free, err := net.Listen("tcp", s.Proxy); err == nil {
			return free.Close()
		}
	}
	return fmt.Errorf("%s is still taken", s.Proxy)
}

// Two replicas of different versions share a database whose schema the new one has migrated.
// Then the sidecars are replaced, and everything is put back.
func TestReplicasAreUpgradedOneByOneAndBack(t *testing.T) {
	t.Parallel()
	s := installRelease(t, previousRelease(t), pgtest.Database(t)).startJobs()
	rolls := func(v version) {
		s.installProgram("forgeyard-authority", v)
		for _, a := range s.Replicas {
			require.NoError(t, a.Stop())
			require.NoError(t, a.Restart(t.Context())) // after `migrate`
			s.goesOn("with a replica that is " + v.name)
		}
	}
	rolls(s.new)
	s.installProgram("forgeyard-sidecar", s.new)
	s.restartsNodes(stopSidecar)
	s.goesOn("with new sidecars")

	s.installProgram("forgeyard-sidecar", s.old)
	s.restartsNodes(stopWhole)
	s.goesOn("with old sidecars again")
	rolls(s.old)
	s.finishJobs()
}

// The embedded store migrates when the new authority starts. The old one refuses a migrated file,
// and leaves it as it is. Its own backup ends the leases.
func TestTheEmbeddedStoreIsUpgradedAndRestored(t *testing.T) {
	t.Parallel()
	s := installedWithSession(t, previousRelease(t), "", cluster.LongSession()).startJobs() // the only replica is down while it migrates
	a := s.Replicas[0]
	store, backup := filepath.Join(s.Dir, "authority", "store"), filepath.Join(s.Dir, "backup")
	require.NoError(t, a.Stop())
	require.NoError(t, os.CopyFS(backup, os.DirFS(store)))
	s.installProgram("forgeyard-authority", s.new)
	require.NoError(t, a.Restart(t.Context()))
	s.goesOn("with the new authority")
	s.installProgram("forgeyard-sidecar", s.new)
	s.restartsNodes(stopSidecar)
	s.goesOn("with new sidecars")
	s.installProgram("forgeyard-sidecar", s.old)
	s.restartsNodes(stopWhole)
	s.goesOn("with old sidecars again")

	require.NoError(t, a.Stop())
	wasMigrated := embeddedSchema(t, store) > embeddedSchema(t, backup)
	s.installProgram("forgeyard-authority", s.old)
	if wasMigrated {
		require.ErrorContains(t, a.Restart(t.Context()), "use a newer program")
	} else {
		require.NoError(t, a.Restart(t.Context()))
		s.goesOn("with the old authority on an unchanged schema")
		require.NoError(t, a.Stop())
	}
	s.installProgram("forgeyard-authority", s.new)
	require.NoError(t, a.Restart(t.Context()))
	s.goesOn("after the old authority has opened the file")

	require.NoError(t, a.Stop())
	require.NoError(t, os.RemoveAll(store))
	require.NoError(t, os.CopyFS(store, os.DirFS(backup)))
	s.installProgram("forgeyard-authority", s.old)
	require.NoError(t, a.Restart(t.Context()))
	s.holder.requireExit(115)
	require.Greater(t, s.next.waitForLine("epoch "), s.epoch, "both have 18 digits")
}

// The jobs keep their lease and their queue position, so the store and the cache have opened whole.
func TestUpgrade_OpensTheDataOfEachRelease(t *testing.T) {
	t.Parallel()
	withEachRelease(t, func(t *testing.T, from release) {
		for _, store := range []string{"embedded", "postgres"} {
			t.Run(store, func(t *testing.T) {
				url := ""
				if store == "postgres" {
					url = pgtest.Database(t)
				}
				s := installedWithSession(t, from, url, cluster.LongSession()).startJobs()
				if from.version == firstRelease(t).version { // it has no restore marker, so a replica must see the new one start
					s.upgradeReplicasOneByOne()
				} else {
					s.upgradeAllReplicas()
				}
				s.goesOn("with new replicas")
				s.installProgram("forgeyard-sidecar", s.new)
				s.restartsNodes(stopSidecar)
				s.goesOn("with new sidecars")
				s.finishJobs()
			})
		}
	})
}

// embeddedSchema returns the schema of the embedded store in dir. It opens a copy, to change nothing.
func embeddedSchema(t *testing.T, dir string) (schema int) {
	t.Helper()
	copied := t.TempDir()
	require.NoError(t, os.CopyFS(copied, os.DirFS(dir)))
	db, err := sql.Open("sqlite", filepath.Join(copied, "authority.db"))
	require.NoError(t, err)
	defer db.Close()
	require.NoError(t, db.QueryRowContext(t.Context(), `SELECT max(version_id) FROM goose_db_version`).Scan(&schema))
	return schema
}

// A sidecar with ten jobs is replaced by the new one, and back. Each job has one try for each call,
// and fails if it gets TERM.
func TestTenJobsDoNotNoticeANewSidecarOrTheOldOneAgain(t *testing.T) {
	t.Parallel()
	const script = `trap 'exit 9' TERM; echo "epoch $FORGEYARD_EPOCH"; while read plan; do
		curl -fsS -X PUT -d "$plan" "$FORGEYARD_URL_PLANS/plans/$$" || exit 8; echo "written $FORGEYARD_EPOCH"; done`
	m := installRelease(t, previousRelease(t), "")
	node, epochs := m.nodes[0], map[*job]string{}
	for i := range 10 {
		j := m.userWith(m.old).startJob(node, fmt.Sprint(prod, "-", i), script, "--wait", "1m")
		epochs[j] = j.waitForLine("epoch ")
	}
	replace := func(v version, end func(*cluster.Sidecar) error) {
		m.installProgram("forgeyard-sidecar", v)
		require.NoError(t, end(node))
		require.NoError(t, node.Restart(t.Context()))
		require.Eventually(t, func() bool {
			s, err := node.Local().Status(t.Context())
			return err == nil && s.GetState() == "confirmed"
		}, waitTimeout, 20*time.Millisecond)
		tick := time.NewTicker(2 * time.Second)
		defer tick.Stop()
		for range steadySession().UncertainAfter/(2*time.Second) + 2 { // by then a job that did not attach again has lost its hold
			for j, epoch := range epochs {
				j.goesOn(v.name)
				require.Equal(t, epoch, j.waitForLine("written "))
			}
			<-tick.C
		}
	}
	replace(m.new, stopSidecar)
	replace(m.old, stopWhole)
	for j := range epochs {
		require.NoError(t, j.in.Close())
		require.Empty(t, j.requireExit(0))
	}
	promise.Kept(t, provider.Judge(m.provider.Log(), true))
}
