package chaos_test

import (
	"errors"
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/history"
	"github.com/forgeyard/concurrency/e2e/internal/slowdisk"
	"github.com/forgeyard/concurrency/e2e/relay"
	"github.com/forgeyard/concurrency/shared/guard"
)

// node is one sidecar with what stands between it and the world.
type node struct {
	sync.Mutex // one fault at a time
	*cluster.Sidecar
	name  string
	paths []*relay.Relay // to each authority
	disk  string         // what its sidecar sees: backing, through slow
	back  string         // a small tmpfs of its own
	slow  *slowdisk.Disk
}

// replica is one authority with its way to the database.
type replica struct {
	sync.Mutex
	*cluster.Authority
	db *relay.Relay
}

// world is a whole installation inside one network namespace.
type world struct {
	t        *testing.T
	dir      string
	opts     cluster.Options
	history  *history.History
	db       *database
	replicas []*replica
	nodes    []*node
	upstream string
	oncall   *operator // on call
	made     sync.Map  // the kinds of faults that have had a turn
}

func newWorld(t *testing.T, bin string, pooled bool) *world {
	dir, err := os.MkdirTemp("/tmp", "fy-")
	require.NoError(t, err)
	require.NoError(t, os.Chmod(dir, 0o755))
	w := &world{t: t, dir: dir, opts: cluster.Options{Bin: bin, Dir: dir}, history: history.New(time.Now())}
	t.Cleanup(w.cleanUp)
	srv := httptest.NewUnstartedServer(&upstream{guard: guard.New(guard.NewMemory()), history: w.history})
	srv.Config.ConnContext = inPieces
	srv.Start()
	t.Cleanup(srv.Close)
	w.upstream = srv.URL
	w.startDatabase(pooled)
	for i := range authorities {
		w.addReplica(i)
	}
	for i := range sidecars {
		w.addNode(fmt.Sprintf("node-%c", 'a'+i))
	}
	return w
}

// cleanUp stops everything; after a failure the logs stay.
func (w *world) cleanUp() {
	for _, n := range w.nodes {
		n.Sidecar.Kill()
		for _, p := range n.paths {
			p.Close()
		}
	}
	for _, r := range w.replicas {
		r.Authority.Kill()
		r.db.Close()
	}
	if w.db != nil {
		w.db.stop()
	}
	for _, n := range w.nodes {
		n.slow.Unmount()
		syscall.Unmount(n.back, syscall.MNT_DETACH)
	}
	if w.t.Failed() {
		w.t.Logf("logs are kept in %s", w.dir)
		return
	}
	os.RemoveAll(w.dir)
}

func policyFile() map[string]any {
	return map[string]any{"version": 1, "rules": []any{
		map[string]any{"match": "acme/environment:free-*", "why": "half of the load", "on_unclean_end": "free"},
		map[string]any{"match": "acme/environment:rec-*", "why": "half of the load", "on_unclean_end": "reconcile"},
		map[string]any{"match": delegatedScopes + "*", "why": "loops of one node", "on_unclean_end": "free", "delegate": "5s"},
	}}
}

func (w *world) addReplica(i int) {
	t := w.t
	db, err := relay.New(w.db.address())
	require.NoError(t, err)
	serving := cluster.Serving{
		PostgresURL: fmt.Sprintf("postgres://postgres@%s/%s?sslmode=disable", db.Addr, w.db.name),
		Policy:      policyFile(),
		Replica:     i,
		Timing:      map[string]any{"max_ttl": maxTTL.String(), "lock_delay": lockDelay.String(), "interval": "1s", "sweep": sweep.String(), "sweep_grace": ttl.String()},
	}
	if i > 0 {
		serving.Of = w.replicas[0].Authority
	}
	a, err := cluster.ServeAuthority(t.Context(), w.opts, serving)
	require.NoError(t, err)
	w.replicas = append(w.replicas, &replica{Authority: a, db: db})
}

func (w *world) addNode(name string) {
	t := w.t
	n := &node{name: name, disk: filepath.Join(w.dir, name), back: filepath.Join(w.dir, "disk-"+name)}
	require.NoError(t, errors.Join(os.MkdirAll(n.disk, 0o700), os.MkdirAll(n.back, 0o700)))
	require.NoError(t, syscall.Mount("tmpfs", n.back, "tmpfs", 0, "size=24m"))
	var addresses []string
	var err error
	n.slow, err = slowdisk.Mount(n.back, n.disk)
	require.NoError(t, err)
	for _, r := range w.replicas {
		p, err := relay.New(r.Nodes)
		require.NoError(t, err)
		n.paths, addresses = append(n.paths, p), append(addresses, p.Addr)
	}
	n.Sidecar, err = cluster.StartSidecar(t.Context(), w.opts, w.replicas[0].Authority, cluster.SidecarConfig{
		Node:      name,
		Addresses: addresses,
		Settle:    time.Second,
		Providers: []cluster.Provider{{Name: "target", URL: w.upstream}},
		Session: cluster.Session{
			TTL:            ttl,
			Interval:       300 * time.Millisecond,
			UncertainAfter: uncertain,
			KillGrace:      300 * time.Millisecond,
			Margin:         margin,
		},
	})
	require.NoError(t, err)
	w.nodes = append(w.nodes, n)
}

// pooler is a PgBouncer in transaction mode.
type pooler struct {
	port int
	ini  string
	done chan struct{} // closed to end it

	mu      sync.Mutex
	process *cluster.Process
	deaths  int // by itself: it has defects of its own
}

func startPooler(dir string, server int) (*pooler, error) {
	bin, err := exec.LookPath("pgbouncer")
	if err != nil {
		return nil, fmt.Errorf("%w: run `make deps`", err)
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	p := &pooler{port: ln.Addr().(*net.TCPAddr).Port, ini: filepath.Join(dir, "pgbouncer.ini")}
	ln.Close()
	users := filepath.Join(dir, "users.txt")
	if err := errors.Join(os.WriteFile(users, []byte("\"postgres\" \"\"\n"), 0o644), p.writeConfig(server, users)); err != nil {
		return nil, err
	}
	p.done = make(chan struct{})
	return p, p.keepRunning(cluster.Command{
		Name:    "pgbouncer",
		Path:    bin,
		Args:    []string{p.ini},
		Dir:     dir,
		Prepare: func(c *exec.Cmd) { c.SysProcAttr.Credential = postgresUser() }, // it refuses root
	})
}

// keepRunning keeps the pooler alive, as a service manager does.
func (p *pooler) keepRunning(c cluster.Command) error {
	process, err := cluster.Start(c)
	if err != nil {
		return err
	}
	p.mu.Lock()
	p.process = process
	p.mu.Unlock()
	go func() {
		select {
		case <-p.done:
		case <-process.Gone():
			p.mu.Lock()
			p.deaths++
			p.mu.Unlock()
			_ = p.keepRunning(c)
		}
	}()
	return nil
}

func (p *pooler) isListening() bool {
	c, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", p.port))
	return err == nil && c.Close() == nil
}

func (p *pooler) stop() {
	close(p.done)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.process.Kill()
}

func (p *pooler) writeConfig(server int, users string) error {
	return os.WriteFile(p.ini, []byte(strings.Join([]string{
		"[databases]", fmt.Sprintf("* = host=127.0.0.1 port=%d", server), "[pgbouncer]", "listen_addr = 127.0.0.1",
		fmt.Sprintf("listen_port = %d", p.port), "unix_socket_dir =", "auth_type = trust", "auth_file = " + users, "pool_mode = transaction",
		"default_pool_size = 10", "server_login_retry = 1", "",
	}, "\n")), 0o644)
}

// switchServer makes the pooler speak to another server.
func (p *pooler) switchServer(server int) error {
	if err := p.writeConfig(server, filepath.Join(filepath.Dir(p.ini), "users.txt")); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.process.Signal(syscall.SIGHUP)
}
