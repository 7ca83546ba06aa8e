package sites_test

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/relay"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// site is one authority with its database and its nodes.
type site struct {
	*fixture.Stack
	w       *world
	name    string
	other   *site
	session cluster.Session // of the nodes that are added

	nodes   []*cluster.Sidecar
	holders atomic.Int64 // among the jobs of a run with all faults

	// The other site comes through outerRelay and then through innerRelay, so that two faults can overlap.
	outerRelay, innerRelay *relay.Relay

	db     *relay.Relay   // to Postgres; nil on SQLite
	server *pgtest.Server // nil unless the Postgres is its own
	ahead  atomic.Int64   // the error of the clock of that server
}

func (w *world) newSite(name string, postgres bool, l layout, nodes cluster.Session) *site {
	s := &site{Stack: fixture.NewIn(w.T, filepath.Join(w.dir, name)), w: w, name: name, session: nodes}
	s.Bin = cmp.Or(l.bin, s.Bin)
	require.NoError(w, os.Mkdir(s.Dir, 0o755))
	serving := cluster.Serving{Site: name, Policy: testPolicy(), Timing: timingConfig(nodes)}
	if postgres {
		serving.PostgresURL = s.startPostgres(l)
	}
	for len(s.Replicas) == 0 || postgres && len(s.Replicas) < l.replicas {
		s.StartAuthority(serving)
	}
	s.innerRelay = w.startRelay(s.Replicas[0].OperatorAPI)
	s.outerRelay = w.startRelay(s.innerRelay.Addr)
	return s
}

// timingConfig has the least lock delay that such sessions allow.
func timingConfig(s cluster.Session) map[string]any {
	return map[string]any{"max_ttl": s.TTL.String(), "lock_delay": (500*time.Millisecond + s.TTL/5 - s.Margin).String()}
}

// killIfRunning kills a process unless it has ended: its number may be another one's by then.
func killIfRunning(p *cluster.Process) error {
	select {
	case <-p.Gone():
		return nil
	default:
		return p.Kill()
	}
}

func (w *world) startRelay(to string) *relay.Relay {
	r, err := relay.New(to)
	require.NoError(w, err)
	w.Cleanup(r.Close)
	return r
}

// startPostgres returns the URL of an empty database, which leads through a relay.
func (s *site) startPostgres(l layout) string {
	var direct string
	if l.ownServer {
		direct = s.startServer(l.ahead)
	} else {
		direct = pgtest.Database(s.w)
	}
	u, err := url.Parse(direct)
	require.NoError(s.w, err)
	s.db = s.w.startRelay(u.Host)
	u.Host = s.db.Addr
	return u.String()
}

func (s *site) startServer(ahead time.Duration) string {
	lib, _ := filepath.Glob("/usr/lib/*/faketime/libfaketime.so.1") // the pattern is valid
	require.NotEmpty(s.w, lib, "libfaketime is missing: run `make deps`")
	require.NoError(s.w, s.setClock(ahead))
	var err error
	s.server, err = pgtest.New(s.w.Context(), pgtest.Options{Env: []string{
		"LD_PRELOAD=" + lib[0], "FAKETIME_TIMESTAMP_FILE=" + s.clockFile(), "FAKETIME_NO_CACHE=1", "FAKETIME_DONT_FAKE_MONOTONIC=1", "DONT_FAKE_MONOTONIC=1",
	}})
	require.NoError(s.w, err)
	s.w.Cleanup(s.server.Stop)
	return s.server.URL("postgres")
}

func (s *site) clockFile() string { return filepath.Join(s.Dir, "clock") }

// setClock makes the clock of its own Postgres wrong by so much.
func (s *site) setClock(ahead time.Duration) error {
	s.ahead.Store(int64(ahead))
	next := s.clockFile() + ".next"
	return errors.Join(os.WriteFile(next, fmt.Appendf(nil, "%+.3f\n", ahead.Seconds()), 0o644), os.Rename(next, s.clockFile()))
}

// address is where the other site reaches this one.
func (s *site) address() string { return "https://" + s.outerRelay.Addr }

// addNode starts a sidecar that knows one replica only. Nodes take the replicas in turns.
func (s *site) addNode() *cluster.Sidecar {
	s.w.Helper()
	replica := s.Replicas[len(s.nodes)%len(s.Replicas)]
	n := s.StartSidecar(cluster.SidecarConfig{
		Node:      fmt.Sprint(s.name, "-", len(s.nodes)+1),
		Site:      s.name,
		Tenants:   []string{"acme", "globex"},
		Session:   s.session,
		Providers: s.w.urls,
		Settle:    time.Second,
		Via:       replica.Nodes,
	})
	s.nodes = append(s.nodes, n)
	return n
}

// forEachReplica does the same to all replicas.
func (s *site) forEachReplica(do func(*cluster.Authority) error) {
	s.w.Helper()
	for _, a := range s.Replicas {
		require.NoError(s.w, do(a))
	}
}

// kill ends all replicas as kill -9 does, and returns since when the site is down.
func (s *site) kill() time.Time {
	s.forEachReplica(func(a *cluster.Authority) error { return killIfRunning(a.Process) })
	return time.Now()
}

func (s *site) start() {
	for _, a := range s.Replicas {
		s.w.restartAuthority(a)
	}
}

// restartAuthority tries again as a service manager does: an authority ends if its database is slow at its start.
func (w *world) restartAuthority(a *cluster.Authority) {
	w.Helper()
	w.retryUntilSuccess(func() error { return errors.Join(killIfRunning(a.Process), a.Resurrect(w.Context())) })
}

func (s *site) restart() {
	s.kill()
	s.start()
}

// freeze stops all replicas as SIGSTOP does, and returns since when the site is down.
func (s *site) freeze() time.Time {
	s.forEachReplica(func(a *cluster.Authority) error { return a.Pause() })
	return time.Now()
}

func (s *site) thaw() { s.forEachReplica(func(a *cluster.Authority) error { return a.Resume() }) }

// backup is a copy of the files of a database.
type backup struct {
	postgres pgtest.Copy
	sqlite   string
}

// backUp copies the database while it is paused, as a snapshot of its disk does.
func (s *site) backUp() (b backup) {
	var err error
	if s.db != nil {
		b.postgres, err = s.server.Snapshot(s.w.Context())
		require.NoError(s.w, err)
		return b
	}
	b.sqlite, err = os.MkdirTemp(s.Dir, "backup-")
	require.NoError(s.w, err)
	s.freeze()
	defer s.thaw()
	require.NoError(s.w, os.CopyFS(b.sqlite, os.DirFS(s.Replicas[0].StoreDir())))
	return b
}

// restore kills the site and starts it on a backup. Nobody tells it so.
func (s *site) restore(b backup) {
	s.putBack(b)
	s.start()
}

// endRecovery does what the runbook says: it waits out the pause, during which a receipt can show a
// further data loss.
func (s *site) endRecovery() {
	s.w.Helper()
	s.w.retryUntilSuccess(func() error {
		status, err := s.tryCommand("status", "-o", "json")
		if err == nil && !strings.Contains(status, `"time_pause": false`) {
			return errors.New("the pause after the restore has not ended")
		}
		return err
	})
	s.retryCommand("reopen", "--end-recovery", "--seen", "the jobs can be repeated")
}

// rebuild is restore on new machines, which remember nothing. A person says that history was lost.
func (s *site) rebuild(b backup) {
	s.putBack(b)
	s.forEachReplica(func(a *cluster.Authority) error {
		return errors.Join(os.RemoveAll(a.MarkerDir()), os.Mkdir(a.MarkerDir(), 0o700))
	})
	require.NoError(s.w, s.Replicas[0].Recover("restored on a new machine"))
	s.start()
}

func (s *site) putBack(b backup) {
	s.kill()
	if s.db != nil {
		require.NoError(s.w, s.server.PutBack(s.w.Context(), b.postgres, false))
		return
	}
	dir := s.Replicas[0].StoreDir()
	require.NoError(s.w, errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700), os.CopyFS(dir, os.DirFS(b.sqlite))))
}
