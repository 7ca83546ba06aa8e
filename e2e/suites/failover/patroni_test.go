package failover_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/proctree"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// replication says what a commit waits for.
type replication string

const (
	asynchronous replication = "asynchronous"
	synchronous  replication = "synchronous"        // Patroni stops waiting when no standby is up
	strict       replication = "synchronous-strict" // it never does
)

// database is Patroni behind HAProxy. It has two members, or three as in the recipe if its mode is strict.
type database struct {
	t       *testing.T
	dir     string
	mode    replication
	port    int // of HAProxy
	members []*member

	etcd        string // its URL
	etcdProcess *cluster.Process

	expiresAtOnce bool // the leader key of a killed primary, as under a very short ttl
}

// member is one Patroni with its Postgres.
type member struct {
	name, dir string
	port, api int
	patroni   *cluster.Process
}

func startDatabase(t *testing.T, mode replication) *database {
	t.Helper()
	haproxy := fixture.FindProgram(t, "haproxy")
	fixture.FindProgram(t, "patroni")
	d := &database{t: t, dir: shortdir.NewForLogs(t), mode: mode, port: reservePort(t)}
	require.NoError(t, os.Chmod(d.dir, 0o711))

	clients, etcd := startEtcd(t, d.dir)
	d.etcd, d.etcdProcess = "http://"+clients, etcd

	addresses := []string{"127.0.0.1:5000", loopbackAddress(d.port)}
	names := []string{"db-1", "db-2", "db-3"}
	if mode != strict {
		names = names[:2]
		addresses = append(addresses, "server db-3", "# server db-3")
	}
	for _, name := range names {
		m := d.configureMember(name, clients)
		d.members = append(d.members, m)
		d.startMember(m)
		addresses = append(addresses, m.name+":5432 check port 8008", fmt.Sprintf("%s check port %d", loopbackAddress(m.port), m.api))
	}
	config := filepath.Join(d.dir, "haproxy.cfg")
	require.NoError(t, os.WriteFile(config, []byte(strings.NewReplacer(addresses...).Replace(string(readDeployFile(t, "haproxy.cfg")))), 0o600))
	startProcess(t, cluster.Command{Name: "haproxy", Path: haproxy, Dir: d.dir, Args: []string{"-db", "-n", "200", "-f", config}})
	d.awaitHealthy()
	return d
}

func (d *database) configureMember(name, etcd string) *member {
	t := d.t
	m := &member{name: name, dir: filepath.Join(d.dir, name), port: reservePort(t), api: reservePort(t)}
	createPostgresDir(t, m.dir)
	bin, err := pgtest.BinDir()
	require.NoError(t, err)
	var settings map[string]any
	require.NoError(t, yaml.Unmarshal(readDeployFile(t, "patroni.yaml"), &settings))
	settings["synchronous_mode"], settings["synchronous_mode_strict"] = d.mode != asynchronous, d.mode == strict
	text, err := yaml.Marshal(map[string]any{
		"scope": "forgeyard", "name": name, "etcd3": map[string]any{"host": etcd}, "watchdog": map[string]any{"mode": "off"},
		"restapi": map[string]any{"listen": loopbackAddress(m.api), "connect_address": loopbackAddress(m.api)},
		"bootstrap": map[string]any{
			"dcs": settings, "initdb": []any{"data-checksums", "no-sync", map[string]any{"encoding": "UTF8"}, map[string]any{"locale": "C"}},
		},
		"postgresql": map[string]any{
			"listen": loopbackAddress(m.port), "connect_address": loopbackAddress(m.port), "data_dir": m.dataDir(), "bin_dir": bin, "pgpass": filepath.Join(m.dir, "pgpass"),
			"pg_hba":         []string{"local all all trust", "host all all 127.0.0.1/32 trust", "host replication all 127.0.0.1/32 trust"},
			"authentication": map[string]any{"superuser": map[string]any{"username": "postgres"}, "replication": map[string]any{"username": "replicator"}},
			"parameters":     map[string]any{"unix_socket_directories": m.dir},
			"basebackup":     []any{"no-sync", map[string]any{"checkpoint": "fast"}},
		},
	})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(m.dir, "patroni.yaml"), text, 0o644))
	d.stopPostgresAtExit(m)
	return m
}

// stopPostgresAtExit covers a test process that dies too: Patroni detaches its Postgres.
func (d *database) stopPostgresAtExit(m *member) {
	const script = `cat >/dev/null; pid=$(head -n1 "$1/postmaster.pid"); while [ "/proc/$pid/cwd" -ef "$1" ]; do kill -QUIT "$pid"; sleep 0.1; done`
	startUntilExit(d.t, cluster.Command{Name: m.name + "-stop", Args: []string{"-c", script, "stop", m.dataDir()}, Dir: d.dir}, postgresCredential(d.t))
}

func (d *database) startMember(m *member) {
	m.patroni = startProcess(d.t, cluster.Command{
		Name:    m.name,
		Path:    fixture.FindProgram(d.t, "patroni"),
		Args:    []string{"patroni.yaml"},
		Dir:     d.dir,
		Env:     []string{"HOME=" + m.dir},
		Prepare: func(c *exec.Cmd) { c.Dir, c.SysProcAttr.Credential = m.dir, postgresCredential(d.t) },
	})
}

func (m *member) dataDir() string { return filepath.Join(m.dir, "data") }

// hasRole asks Patroni whether the member has a role: primary, replica or sync.
func (m *member) hasRole(t *testing.T, role string) bool {
	return respondsOK(t, "http://"+loopbackAddress(m.api)+"/"+role)
}

func respondsOK(t *testing.T, url string) bool {
	status, _ := sendRequest(t, http.MethodGet, url, "")
	return status == http.StatusOK
}

// sendRequest returns the status 0 if there is no response.
func sendRequest(t *testing.T, method, url, body string) (status int, text string) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	require.NoError(t, err)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	all, _ := io.ReadAll(resp.Body) // a part is enough for a message
	return resp.StatusCode, string(all)
}

func (d *database) url() string {
	return "postgres://postgres@" + loopbackAddress(d.port) + "/postgres?sslmode=disable"
}

// queryInt runs a query through HAProxy, on a new connection.
func (d *database) queryInt(ctx context.Context, query string) (n int, err error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	conn, err := pgx.Connect(ctx, d.url())
	if err != nil {
		return 0, err
	}
	defer conn.Close(ctx)
	err = conn.QueryRow(ctx, query).Scan(&n)
	return n, err
}

const streamingSender = `SELECT pid FROM pg_stat_replication WHERE state = 'streaming' AND application_name LIKE 'db-%'`

// awaitHealthy waits until a failover is possible.
func (d *database) awaitHealthy() (primary, standby *member) {
	role := "sync"
	if d.mode == asynchronous {
		role = "replica"
	}
	waitUntil(d.t, "Patroni has a primary and a standby", func() bool {
		primary, standby = d.findMember("primary"), d.findMember(role)
		streaming, err := d.queryInt(d.t.Context(), "SELECT count(*) FROM ("+streamingSender+") AS senders")
		return err == nil && streaming == len(d.members)-1 && primary != nil && standby != nil
	})
	return primary, standby
}

// findMember returns nil if no member has the role.
func (d *database) findMember(role string) *member {
	for _, m := range d.members {
		if m.hasRole(d.t, role) {
			return m
		}
	}
	return nil
}

// switchOver does what `patronictl switchover` does. Patroni refuses it until it has stored the
// state of the standby.
func (d *database) switchOver(primary, standby *member) {
	waitUntil(d.t, "Patroni has switched over", func() bool {
		status, text := sendRequest(d.t, http.MethodPost, "http://"+loopbackAddress(primary.api)+"/switchover", fmt.Sprintf(`{"leader": %q, "candidate": %q}`, primary.name, standby.name))
		if status != http.StatusOK {
			d.t.Logf("switchover: %d %s", status, text)
		}
		return status == http.StatusOK || standby.hasRole(d.t, "primary")
	})
}

// killPrimary kills Patroni and every process of Postgres, as the loss of their machine does. They
// start again when the standby was promoted.
func (d *database) killPrimary(primary, standby *member, others ...*cluster.Process) {
	require.NoError(d.t, primary.patroni.Kill())
	d.killPostgres(primary)
	for _, p := range others { // on the same machine
		require.NoError(d.t, p.Kill())
	}
	if d.expiresAtOnce {
		_, response := sendRequest(d.t, http.MethodPost, d.etcd+"/v3/kv/deleterange", leaderKeyRequest())
		require.Contains(d.t, response, "deleted")
	}
	waitUntil(d.t, "the standby is promoted", func() bool { return standby.hasRole(d.t, "primary") })
	d.startMember(primary)
}

// killPostgres kills every process of the member's Postgres.
func (d *database) killPostgres(m *member) {
	pidFile := filepath.Join(m.dataDir(), "postmaster.pid")
	text, err := os.ReadFile(pidFile)
	require.NoError(d.t, err)
	line, _, _ := strings.Cut(string(text), "\n")
	postmaster := parseInt(d.t, line)
	require.NoError(d.t, syscall.Kill(postmaster, syscall.SIGSTOP)) // so that it starts no other child
	for _, pid := range append(proctree.ListChildren(postmaster), postmaster) {
		_ = syscall.Kill(pid, syscall.SIGKILL) // a child may have ended
	}
	// Postgres takes a postmaster that nobody has reaped for a running one.
	require.NoError(d.t, os.Remove(pidFile))
	require.NoError(d.t, os.Remove(filepath.Join(m.dir, fmt.Sprintf(".s.PGSQL.%d.lock", m.port))))
}

// crashPostgres kills only the Postgres of the primary. Its recovery hangs until the standby is promoted, because
// a file that it reads has become a named pipe. A recovery that fails would not test primary_start_timeout:
// Patroni then gives up the leader key at once.
func (d *database) crashPostgres(primary, standby *member) {
	file := filepath.Join(primary.dataDir(), "pg_logical", "replorigin_checkpoint")
	require.NoError(d.t, primary.patroni.Pause()) // so that it starts no recovery before the pipe is there
	d.killPostgres(primary)
	require.NoError(d.t, os.RemoveAll(file))
	require.NoError(d.t, syscall.Mkfifo(file, 0o644))
	require.NoError(d.t, os.Chmod(file, 0o644))
	pipe, err := os.OpenFile(file, os.O_RDWR, 0)
	require.NoError(d.t, err)
	defer pipe.Close()
	require.NoError(d.t, primary.patroni.Resume())

	waitUntil(d.t, "the standby is promoted", func() bool { return standby.hasRole(d.t, "primary") })
	require.False(d.t, hasEnded(primary.patroni), primary.patroni.Tail())
	require.NoError(d.t, os.Remove(file))
}

// pauseEtcd lets etcd hang, and requires that the primary is never demoted.
func (d *database) pauseEtcd(duration time.Duration) {
	d.awaitHealthy()
	before, err := d.queryInt(d.t.Context(), timelineOfCommit)
	require.NoError(d.t, err)
	require.NoError(d.t, d.etcdProcess.Pause())
	require.NoError(d.t, clock.Wait(d.t.Context(), clock.System(), duration))
	require.NoError(d.t, d.etcdProcess.Resume())

	d.awaitHealthy()
	after, err := d.queryInt(d.t.Context(), timelineOfCommit)
	require.NoError(d.t, err)
	require.Equal(d.t, before, after, "a promotion has started a new timeline")
}

// pauseReplication keeps every later commit from the standby, until the primary is killed.
func (d *database) pauseReplication() {
	sender, err := d.queryInt(d.t.Context(), streamingSender)
	require.NoError(d.t, err)
	require.NoError(d.t, syscall.Kill(sender, syscall.SIGSTOP))
}

// setLeaderTTL changes the time after which Patroni replaces a dead primary. It returns when the leader key has it.
func (d *database) setLeaderTTL(seconds int) {
	primary, _ := d.awaitHealthy()
	status, text := sendRequest(d.t, http.MethodPatch, "http://"+loopbackAddress(primary.api)+"/config", fmt.Sprintf(`{"ttl": %d}`, seconds))
	require.Equal(d.t, http.StatusOK, status, text)
	waitUntil(d.t, "the leader key has the new ttl", func() bool {
		var found struct{ KVs []struct{ Lease string } }
		_, text := sendRequest(d.t, http.MethodPost, d.etcd+"/v3/kv/range", leaderKeyRequest())
		if json.Unmarshal([]byte(text), &found) != nil || len(found.KVs) == 0 {
			return false
		}
		_, text = sendRequest(d.t, http.MethodPost, d.etcd+"/v3/lease/timetolive", fmt.Sprintf(`{"ID": %q}`, found.KVs[0].Lease))
		return strings.Contains(text, fmt.Sprintf(`"grantedTTL":"%d"`, seconds))
	})
}

func leaderKeyRequest() string {
	return fmt.Sprintf(`{"key": %q}`, base64.StdEncoding.EncodeToString([]byte("/service/forgeyard/leader")))
}
